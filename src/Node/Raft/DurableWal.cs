using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace Ublk.Node.Raft;

/// <summary>
/// The library's log with what it lacks, by implementing the methods anew through which it is written:
/// a follower acknowledges entries when they are durable, not before, and loses none to a message that comes
/// late; a crash while entries are replaced leaves a sound log; a snapshot is installed when nothing is being
/// flushed; and a leader writes nothing after it has lost its leadership.
/// </summary>
/// <param name="directory">Where it lies.</param>
/// <param name="options">The library's.</param>
/// <param name="machine">The machine.</param>
/// <param name="time">Clock of the pause before a snapshot.</param>
internal sealed class DurableWal(
    RaftDirectory directory, WriteAheadLog.Options options, IStateMachine machine, TimeProvider time)
    : WriteAheadLog(options, machine), IAuditTrail<IRaftLogEntry>
{
    // The library's flusher reads the snapshot's index before it takes its lock. Woken once more for what is
    // durable already, it needs far less than that to go back to sleep.
    private static readonly TimeSpan s_flusherPause = TimeSpan.FromMilliseconds(50);

    private readonly SemaphoreSlim _appending = new(1, 1);
    private volatile Exception? _cutFailure;

    /// <summary>Why the log has failed; null when it has not. Costs little.</summary>
    public Exception? Failure
    {
        get
        {
            // Entry 0 is always applied, and a failure comes first.
            Task probe = WaitForApplyAsync(0).AsTask();
            return _cutFailure ?? probe.Exception?.InnerException;
        }
    }

    // Entries from the leader.
    async ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<T>(
        ILogEntryProducer<T> entries, long startIndex, bool skipCommitted, CancellationToken token)
    {
        List<ReceivedEntry> received = await ReceivedEntry.ReadAllAsync(entries, token).ConfigureAwait(false);
        await _appending.WaitAsync(token).ConfigureAwait(false);
        try
        {
            ThrowIfCutFailed();
            int known = await CountKnownAsync(received, startIndex, token).ConfigureAwait(false);
            if (known < received.Count)
            {
                await WriteFromAsync(startIndex + known, received[known..], token).ConfigureAwait(false);
            }
        }
        finally
        {
            _appending.Release();
        }

        // Also for a message without entries: its answer acknowledges all that lies before it.
        await FlushAsync(token).ConfigureAwait(false);
    }

    // A snapshot from the leader.
    async ValueTask IAuditTrail<IRaftLogEntry>.AppendAsync<T>(
        T entry, long startIndex, CancellationToken token)
    {
        await _appending.WaitAsync(token).ConfigureAwait(false);
        try
        {
            if (entry.IsSnapshot)
            {
                await FlushAsync(token).ConfigureAwait(false);
                await Task.Delay(s_flusherPause, time, token).ConfigureAwait(false);
            }

            await AppendAsync(entry, startIndex, token).ConfigureAwait(false);
        }
        finally
        {
            _appending.Release();
        }

        if (!entry.IsSnapshot)
        {
            await FlushAsync(token).ConfigureAwait(false);
        }
    }

    // An entry of this voter as the leader. The next leader's entries come after the end of this leadership
    // and through the same lock, so an entry of an old term never lands behind them.
    async ValueTask<long> IAuditTrail<IRaftLogEntry>.AppendAsync<T>(T entry, CancellationToken token)
    {
        await _appending.WaitAsync(token).ConfigureAwait(false);
        try
        {
            ThrowIfCutFailed();
            if (entry is IInputLogEntry { Context: Proposal proposal })
            {
                proposal.Leadership.ThrowIfCancellationRequested();
                proposal.MayBeInLog = true;
            }

            return await AppendAsync(entry, token).ConfigureAwait(false);
        }
        finally
        {
            _appending.Release();
        }
    }

    // The library takes the last entry of a message for the log's end, so one that comes late or twice would
    // cut off what has been acknowledged since. By the rule of Raft only another term ends what is there.
    private async ValueTask<int> CountKnownAsync(
        List<ReceivedEntry> received, long first, CancellationToken token)
    {
        // What is committed, and may be in the snapshot only, agrees.
        int known = (int)Math.Clamp(LastCommittedEntryIndex + 1 - first, 0, received.Count);
        long last = Math.Min(LastEntryIndex, first + received.Count - 1);
        if (first + known <= last)
        {
            using LogEntryReader own = await ReadAsync(first + known, last, token).ConfigureAwait(false);
            for (int at = 0; at < own.Count && own[at].Term == received[known].Term; at++)
            {
                known++;
            }
        }

        return known;
    }

    // The library replaces an entry in place, in two files, while its checkpoint still counts the old ones: a
    // crash would leave half an entry, or old entries behind new ones. So the stored log is cut first.
    private async ValueTask WriteFromAsync(long first, List<ReceivedEntry> entries, CancellationToken token)
    {
        Action? cut = null;
        if (first <= LastEntryIndex)
        {
            // Afterwards the library takes all that lies before for durable.
            await FlushAsync(token).ConfigureAwait(false);
            cut = () => CutBehind(first - 1);
        }

        await AppendAsync(new NewEntries(entries, cut), first, skipCommitted: false, CancellationToken.None)
            .ConfigureAwait(false);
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

    // Where the stored log ends is not known then.
    private void ThrowIfCutFailed()
    {
        if (_cutFailure is { } failure)
        {
            throw new IOException($"the log could not be cut: {failure.Message}", failure);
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
