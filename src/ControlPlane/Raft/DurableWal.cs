using System.Runtime.CompilerServices;
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Reimplements the write methods of the library's log to add missing guarantees: a follower acknowledges
/// entries only when they are durable, and loses none to a late message; a crash while entries are replaced
/// leaves a consistent log; a snapshot is installed only when no flush is running; and a leader writes
/// nothing after losing its leadership.
/// </summary>
/// <param name="time">Clock of the pause before a snapshot, and of <see cref="SinceSent"/>.</param>
internal sealed class DurableWal(
    RaftDirectory directory, WriteAheadLog.Options options, IStateMachine machine, TimeProvider time)
    : WriteAheadLog(options, machine), IAuditTrail<IRaftLogEntry>
{
    // A log of one page file per MiB.
    private const int ChunkBytes = 1 << 20;

    // A file-local class of the pinned version. In another version, every opening of a log fails.
    private const string SystemPageManager = "DotNext.Buffers.<UnmanagedMemory_NativeMem>" +
        "F817971895FDAD29512C857E72A3BC6BE507742D1A441161316CDDE46C384E017__SystemPageManager" +
        ", DotNext.Unsafe";

    // The library's flusher reads the snapshot's index before it takes its lock. If woken again for entries
    // that are already durable, it goes back to sleep well within this pause.
    private static readonly TimeSpan s_flusherPause = TimeSpan.FromMilliseconds(50);

    private readonly IStateMachine _machine = machine;
    private readonly SemaphoreSlim _appending = new(1, 1);
    private volatile Exception? _cutFailure;
    private volatile RaftException? _divergence;
    private long _sentAt;

    /// <summary>On the leader: the time since a message of a round was sent or answered.</summary>
    public TimeSpan SinceSent => time.GetElapsedTime(Volatile.Read(ref _sentAt));

    /// <summary>Called on the leader when a follower has taken a message, and lacks more.</summary>
    public Action? Backlogged { get; set; }

    /// <summary>Why the log has failed; null when it has not. Costs little.</summary>
    public Exception? Failure
    {
        get
        {
            // Entry 0 is always applied, and a failure comes first.
            Task probe = WaitForApplyAsync(0).AsTask();
            return _divergence ?? _cutFailure ?? probe.Exception?.InnerException;
        }
    }

    /// <summary>Opens the log of a directory.</summary>
    /// <param name="machine">With its snapshot, if it has one.</param>
    public static DurableWal Open(RaftDirectory directory, IStateMachine machine, TimeProvider time)
    {
        // The library frees a compacted page with madvise, which fails on the daemon's locked memory, and
        // has no option against that. Without the function it keeps up to 32 pages for reuse.
        Madvise(null) = 0;
        var options = new Options
        {
            Location = directory.LogPath,
            ChunkSize = ChunkBytes,
            HashAlgorithm = IntegrityHashAlgorithm.XxHash3,

            // Pages are written, not mapped: a full disk is then an error, and not a SIGBUS.
            MemoryManagement = MemoryManagementStrategy.PrivateMemory,
        };
        return new DurableWal(directory, options, machine, time);
    }

    /// <summary>Explains a failure while a log was opened, if the log has caused it.</summary>
    public static void ThrowIfCausedByLog(RaftDirectory directory, Exception failure)
    {
        // The library reports any failure of its background work as a loss of integrity.
        if (failure is InternalException)
        {
            throw Failed(directory, failure);
        }

        if (failure is IntegrityException or InvalidDataException)
        {
            throw new RaftException(
                RaftError.Directory, $"the log in {directory.LogPath} is damaged: {failure.Message}",
                failure);
        }
    }

    /// <summary>The error for a log that has stopped working, although its files may be intact.</summary>
    public static RaftException Failed(RaftDirectory directory, Exception failure) => new(
        RaftError.Faulted,
        $"the log of the metadata in {directory.LogPath} has failed: {failure.Message}", failure);

    /// <summary>The term of an entry; that of the snapshot for an entry in it.</summary>
    public async ValueTask<long> TermAtAsync(long index, CancellationToken token)
    {
        if (index == 0)
        {
            return 0;
        }

        using LogEntryReader own = await ReadAsync(index, index, token);
        return own[0].Term;
    }

    /// <summary>Checks, before the voter votes, that the log has not forgotten a promise.</summary>
    /// <param name="knownIndex">An entry that it is known to have had.</param>
    /// <exception cref="RaftException">It has.</exception>
    public async Task RequirePromisesAsync(long knownIndex, CancellationToken token)
    {
        if (LastEntryIndex < knownIndex)
        {
            throw new RaftException(RaftError.Directory,
                $"the log in {directory.LogPath} has lost its entries {LastEntryIndex + 1} to {knownIndex}");
        }

        // A term is stored before any entry of it, in a file that has no checksum.
        if (((IPersistentState)this).Term < await TermAtAsync(LastEntryIndex, token))
        {
            throw new RaftException(
                RaftError.Directory, $"the log in {directory.LogPath} has lost its term and its vote");
        }
    }

    /// <summary>Copies the first message of a range: the snapshot, or else some entries.</summary>
    public async ValueTask<(ISnapshot? Snapshot, List<ReceivedEntry> Entries)> ReadMessageAsync(
        long first, long last, CancellationToken token)
    {
        using LogEntryReader own =
            await ReadAsync(first, Math.Min(last, first + RaftLogOptions.MessageEntries - 1), token);
        if (own.Count > 0 && own[0].IsSnapshot)
        {
            return (_machine.Snapshot, []);
        }

        List<ReceivedEntry> entries = [];
        for (int bytes = 0; entries.Count < own.Count && bytes < RaftLogOptions.MessageBytes;)
        {
            entries.Add(await ReceivedEntry.OfAsync(own[entries.Count], token));
            bytes += entries[^1].Content.Length;
        }

        return (null, entries);
    }

    // Entries from the leader.
    async ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<T>(
        ILogEntryProducer<T> entries, long startIndex, bool skipCommitted, CancellationToken token)
    {
        List<ReceivedEntry> received = await ReceivedEntry.ReadAllAsync(entries, token);
        await _appending.WaitAsync(token);
        try
        {
            ThrowIfCutFailed();
            await RequireSameHistoryAsync(received, startIndex, token);
            int known = await CountKnownAsync(received, startIndex, token);
            if (known < received.Count)
            {
                await WriteFromAsync(startIndex + known, received[known..], token);
            }
        }
        finally
        {
            _appending.Release();
        }

        // Flush even for a message without entries: its reply acknowledges all earlier entries.
        await FlushInTimeAsync(token);
    }

    // A snapshot from the leader.
    async ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<T>(
        T entry, long startIndex, CancellationToken token)
    {
        await _appending.WaitAsync(token);
        try
        {
            if (entry.IsSnapshot)
            {
                await FlushInTimeAsync(token);
                await Task.Delay(s_flusherPause, time, token);
            }

            await AppendAsync(entry, startIndex, token);
        }
        finally
        {
            _appending.Release();
        }

        if (!entry.IsSnapshot)
        {
            await FlushInTimeAsync(token);
        }
    }

    // An entry appended as leader. The next leader's entries arrive after this leadership ends and take the
    // same lock, so an entry of an old term never follows them.
    async ValueTask<long> IAuditTrail<IRaftLogEntry>.AppendAsync<T>(T entry, CancellationToken token)
    {
        await _appending.WaitAsync(token);
        try
        {
            ThrowIfCutFailed();
            if (entry is IInputLogEntry { Context: Proposal proposal })
            {
                proposal.Leadership.ThrowIfCancellationRequested();
                proposal.MayBeInLog = true;
            }

            return await AppendAsync(entry, token);
        }
        finally
        {
            _appending.Release();
        }
    }

    // The leader reads entries in order to send them, and gets the follower's reply as the result.
    async ValueTask<TResult> IAuditTrail<IRaftLogEntry>.ReadAsync<TResult>(
        ILogEntryConsumer<IRaftLogEntry, TResult> reader, long startIndex, long endIndex,
        CancellationToken token)
    {
        if (reader is ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> sender)
        {
            Volatile.Write(ref _sentAt, time.GetTimestamp());
            Result<ReplicationStatus> reply = await SendAsync(sender, startIndex, endIndex, token);
            Volatile.Write(ref _sentAt, time.GetTimestamp());
            return (TResult)(object)reply;
        }

        return await ReadAsync(reader, startIndex, endIndex, token);
    }

    [UnsafeAccessor(UnsafeAccessorKind.StaticField, Name = "VirtualMemoryManagementFunc")]
    private static extern ref nint Madvise([UnsafeAccessorType(SystemPageManager)] object? type);

    // The library would send all that a follower lacks at once.
    private async ValueTask<Result<ReplicationStatus>> SendAsync(
        ILogEntryConsumer<IRaftLogEntry, Result<ReplicationStatus>> sender, long first, long last,
        CancellationToken token)
    {
        (ISnapshot? snapshot, List<ReceivedEntry> entries) = await ReadMessageAsync(first, last, token);
        Result<ReplicationStatus> reply;
        if (snapshot is null)
        {
            reply = await sender.ReadAsync<ReceivedEntry, List<ReceivedEntry>>(entries, null, token);
            if (reply.Value.IsAccepted && first + entries.Count <= last)
            {
                Backlogged?.Invoke();
            }

            return reply;
        }

        // A follower rejects a snapshot that it has already, as after a lost reply, and the library would
        // send it for ever. Taking that for an installation counts for no majority, and the next message
        // compares the logs.
        reply = await sender.ReadAsync<ISnapshot, ISnapshot[]>([snapshot], snapshot.Index, token);
        return reply.Value.Result == HeartbeatResult.Rejected && reply.Term <= ((IPersistentState)this).Term
            ? reply with { Value = reply.Value with { Result = HeartbeatResult.Replicated } } : reply;
    }

    // A follower begins no election, and answers nothing else, while it waits for its disk.
    private async Task FlushInTimeAsync(CancellationToken token)
    {
        using var late = CancellationTokenSource.CreateLinkedTokenSource(token);
        late.CancelAfter(RaftLogOptions.DiskLimit);
        await FlushAsync(late.Token);
    }

    // The library skips committed entries unseen. They differ if a majority has forgotten them.
    private async ValueTask RequireSameHistoryAsync(
        List<ReceivedEntry> received, long first, CancellationToken token)
    {
        long last = Math.Min(LastCommittedEntryIndex, first + received.Count - 1);
        for (long index = first; index <= last && _divergence is null; index++)
        {
            long theirs = received[(int)(index - first)].Term, own = await TermAtAsync(index, token);

            // Of an entry inside the snapshot, only the highest possible term is known.
            if (theirs > own || (theirs < own && index >= (_machine.Snapshot?.Index ?? 0)))
            {
                _divergence = new RaftException(RaftError.Diverged,
                    $"the log in {directory.LogPath} has committed entries that the leader lacks, from " +
                    $"entry {index} to {LastCommittedEntryIndex}");
            }
        }

        if (_divergence is { } divergence)
        {
            throw divergence;
        }
    }

    // The library treats a message's last entry as the end of the log, so a late or duplicate message would
    // truncate acknowledged entries. Raft truncates only if the terms conflict.
    private async ValueTask<int> CountKnownAsync(
        List<ReceivedEntry> received, long first, CancellationToken token)
    {
        // Committed entries match, and may exist only in the snapshot.
        int known = (int)Math.Clamp(LastCommittedEntryIndex + 1 - first, 0, received.Count);
        long last = Math.Min(LastEntryIndex, first + received.Count - 1);
        if (first + known <= last)
        {
            using LogEntryReader own = await ReadAsync(first + known, last, token);
            for (int at = 0; at < own.Count && own[at].Term == received[known].Term; at++)
            {
                known++;
            }
        }

        return known;
    }

    // The library replaces an entry in place, in two files, while its checkpoint still counts the old ones: a
    // crash would leave half an entry, or old entries after new ones. So the stored log is truncated first.
    private async ValueTask WriteFromAsync(long first, List<ReceivedEntry> entries, CancellationToken token)
    {
        Action? cut = null;
        if (first <= LastEntryIndex)
        {
            // After the replacement, the library assumes that all earlier entries are durable.
            await FlushInTimeAsync(token);
            cut = () => CutBehind(first - 1);
        }

        await AppendAsync(new NewEntries(entries, cut), first, skipCommitted: false, CancellationToken.None);
    }

    private void CutBehind(long last)
    {
        try
        {
            directory.WriteCheckpoint(LastCommittedEntryIndex, last);
        }
        catch (Exception failure)
        {
            _cutFailure = failure;
            throw;
        }
    }

    // After a failed truncation, the end of the stored log is unknown.
    private void ThrowIfCutFailed()
    {
        if (_cutFailure is { } failure)
        {
            throw new IOException($"the log could not be truncated: {failure.Message}", failure);
        }
    }

    // The library asks for the first entry when it holds the lock that keeps its flusher from the checkpoint.
    private sealed class NewEntries(List<ReceivedEntry> entries, Action? beforeFirst)
        : ILogEntryProducer<ReceivedEntry>
    {
        private int _taken;

        public ReceivedEntry Current => entries[_taken - 1];

        public long RemainingCount => Math.Max(0, entries.Count - _taken);

        public ValueTask<bool> MoveNextAsync()
        {
            if (_taken == 0)
            {
                beforeFirst?.Invoke();
            }

            return ValueTask.FromResult(_taken++ < entries.Count);
        }

        public ValueTask DisposeAsync() => ValueTask.CompletedTask;
    }
}
