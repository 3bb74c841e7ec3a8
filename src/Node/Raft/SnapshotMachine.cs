using System.Buffers;
using DotNext.IO;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;

namespace Ublk.Node.Raft;

/// <summary>
/// Between the library and the machine: feeds it the commands, answers their proposers, and keeps snapshots.
/// The library's own class for that is not used: it puts a snapshot in place even when its transfer was cut
/// off, and takes it for whole at the next start. Here a snapshot is checked before anything is changed. The
/// library calls it for one entry or snapshot at a time.
/// </summary>
/// <param name="path">The file of the snapshot.</param>
/// <param name="machine">The machine.</param>
/// <param name="interval">Entries between two snapshots.</param>
/// <param name="voters">Gets the configurations that come this way.</param>
internal sealed class SnapshotMachine(
    string path, IReplicatedMachine machine, long interval, VoterStore voters) : IStateMachine
{
    private volatile RaftSnapshot? _snapshot;
    private volatile bool _takesSnapshots;
    private long _applied;

    /// <inheritdoc/>
    public ISnapshot? Snapshot => _snapshot;

    /// <summary>
    /// Loads the snapshot, where there is one. Before the log is opened, which begins behind it.
    /// </summary>
    /// <exception cref="RaftException">It is damaged.</exception>
    public void Restore()
    {
        if (RaftFile.Read(path, RaftFileKind.Snapshot) is { } file)
        {
            machine.Load(file.Content);
            _snapshot = new RaftSnapshot(file.Index, file.Term, file.Encode());
            _applied = file.Index;
        }
    }

    /// <summary>
    /// Allows new snapshots, from when the log is known to be sound: what is applied before may be anything.
    /// </summary>
    public void TakeSnapshots() => _takesSnapshots = true;

    /// <inheritdoc/>
    public async ValueTask<long> ApplyAsync(LogEntry entry, CancellationToken token)
    {
        if (entry.IsSnapshot)
        {
            await InstallAsync(entry, token).ConfigureAwait(false);
            return _applied;
        }

        if (entry.Index <= _applied)
        {
            return _applied;
        }

        // At a start the library does not know the storage yet, and such entries come here.
        if (entry.IsConfiguration)
        {
            _ = await voters.SaveConfigurationAsync(entry, entry.Index, token).ConfigureAwait(false);
        }
        else if (entry.TryGetPayload(out ReadOnlySequence<byte> command) && !command.IsEmpty)
        {
            byte[] answer = machine.Apply((ulong)entry.Index, command);
            (entry.Context as Proposal)?.OnApplied(entry.Term, answer);
        }

        _applied = entry.Index;
        if (_takesSnapshots && _applied - (_snapshot?.Index ?? 0) >= interval)
        {
            SaveSnapshot(entry.Term);
        }

        return _applied;
    }

    /// <inheritdoc/>
    public ValueTask ReclaimGarbageAsync(long watermark, CancellationToken token) => ValueTask.CompletedTask;

    private void SaveSnapshot(long term)
    {
        byte[] state = machine.Save();
        if (state.Length > RaftLogOptions.MaxStateBytes)
        {
            throw new InvalidDataException(
                $"a state of {state.Length} bytes; {RaftLogOptions.MaxStateBytes} at most");
        }

        byte[] bytes = new RaftFile(RaftFileKind.Snapshot, _applied, term, state).Encode();
        RaftFile.Replace(path, bytes);
        _snapshot = new RaftSnapshot(_applied, term, bytes);
    }

    private async ValueTask InstallAsync(LogEntry entry, CancellationToken token)
    {
        if (entry.Length > RaftLogOptions.MaxStateBytes + 4096)
        {
            throw new InvalidDataException($"a snapshot of {entry.Length} bytes");
        }

        byte[] bytes = await entry.ToByteArrayAsync(token: token).ConfigureAwait(false);
        RaftFile? file = RaftFile.Decode(bytes, RaftFileKind.Snapshot, out string? flaw);
        if (file is null || file.Index != entry.Index || file.Term != entry.Term)
        {
            throw new InvalidDataException(
                $"a snapshot from the leader {flaw ?? "is not the one it was said to be"}");
        }

        RaftFile.Replace(path, bytes);
        machine.Load(file.Content);
        _snapshot = new RaftSnapshot(file.Index, file.Term, bytes);
        _applied = file.Index;
    }
}
