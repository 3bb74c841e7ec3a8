using System.Buffers;
using System.Net;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using DotNext.Net.Cluster.Consensus.Raft.StateMachine;
using Ublk.Common;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Recovers from the permanent loss of two of three voters. A survivor becomes the only voter and keeps every
/// entry in its log, even those not known to be committed, because they may have been acknowledged. Entries
/// that only the lost voters had are lost. Of several survivors, use the one with the newest log
/// (<see cref="LookAsync"/>). Wipe all other voters' directories before restarting them: two of them would
/// still form a majority.
/// </summary>
internal static class RaftRecovery
{
    // Far above any term that the lost voters could have reached, so their messages are stale.
    private const long TermStep = 1 << 20;

    /// <summary>The extent of a voter's log. The log with the higher term, then index, is newer.</summary>
    /// <param name="LastTerm">Term of its last entry.</param>
    /// <param name="LastIndex">Index of its last entry.</param>
    /// <param name="CommittedIndex">The last entry that it knew to be committed.</param>
    internal readonly record struct Extent(
        long LastTerm, long LastIndex, long CommittedIndex, IReadOnlyList<EndPoint> Voters);

    /// <summary>Inspects a stopped voter's directory without changing its contents.</summary>
    /// <param name="machine">Receives everything that a recovery would keep; may be null.</param>
    /// <exception cref="RaftException">It cannot be used.</exception>
    public static Task<Extent> LookAsync(
        string directory, IReplicatedMachine? machine = null,
        CancellationToken cancellationToken = default) =>
        OpenAsync(directory, newSelf: null, machine, cancellationToken);

    /// <summary>Makes a stopped voter the only one.</summary>
    /// <param name="cancellationToken">Cancels; the recovery may then have to be repeated.</param>
    /// <returns>What it has kept.</returns>
    /// <exception cref="RaftException">It cannot be used; nothing was changed.</exception>
    public static Task<Extent> RecoverAsync(
        string directory, EndPoint self, CancellationToken cancellationToken = default) =>
        OpenAsync(directory, HostPort.Normalize(self), machine: null, cancellationToken);

    private static async Task<Extent> OpenAsync(
        string path, EndPoint? newSelf, IReplicatedMachine? machine, CancellationToken cancellationToken)
    {
        path = Path.GetFullPath(path);
        if (!Directory.Exists(path))
        {
            throw new RaftException(RaftError.Directory, $"{path} is not there");
        }

        using RaftDirectory directory = RaftDirectory.Open(path, self: null);
        if (directory.IsNew)
        {
            throw new RaftException(RaftError.Directory, $"{path} is not the directory of a voter");
        }

        using var voters = VoterStore.Open(directory.VotersPath, []);
        var snapshots = new SnapshotMachine(
            directory.SnapshotPath, machine ?? new NoMachine(), long.MaxValue, voters);
        Extent extent;
        try
        {
            snapshots.Restore();
            DurableWal wal = DurableWal.Open(directory, snapshots, TimeProvider.System);
            await using (wal)
            {
                await wal.InitializeAsync(cancellationToken);
                extent = new Extent(
                    await wal.TermAtAsync(wal.LastEntryIndex, cancellationToken), wal.LastEntryIndex,
                    wal.LastCommittedEntryIndex, [.. voters.Voters.Members]);
                if (machine is not null)
                {
                    await ApplyRestAsync(wal, machine, cancellationToken);
                }

                if (newSelf is not null)
                {
                    await KeepAllAsync(wal, newSelf, cancellationToken);
                }
            }
        }
        catch (Exception failure)
        {
            DurableWal.ThrowIfCausedByLog(directory, failure);
            throw;
        }

        if (newSelf is not null)
        {
            Finish(directory, newSelf, extent.LastIndex);
        }

        return extent;
    }

    // The machine already has the committed entries. Applies the rest without writing anything.
    private static async Task ApplyRestAsync(
        DurableWal wal, IReplicatedMachine machine, CancellationToken cancellationToken)
    {
        long first = wal.LastCommittedEntryIndex + 1;
        if (first > wal.LastEntryIndex)
        {
            return;
        }

        WriteAheadLog.LogEntryReader reader = await wal.ReadAsync(
            first, wal.LastEntryIndex, cancellationToken);
        try
        {
            for (int i = 0; i < reader.Count; i++)
            {
                if (!reader[i].IsConfiguration &&
                    reader[i].TryGetPayload(out ReadOnlySequence<byte> command) && !command.IsEmpty)
                {
                    _ = machine.Apply((ulong)reader[i].Index, command);
                }
            }
        }
        finally
        {
            reader.Dispose();
        }
    }

    // No majority is left, so this voter commits its entries alone.
    private static async Task KeepAllAsync(DurableWal wal, EndPoint self, CancellationToken cancellationToken)
    {
        long last = wal.LastEntryIndex;
        IPersistentState state = wal;
        long term = Math.Max(state.Term, await wal.TermAtAsync(last, cancellationToken));
        await state.UpdateTermAsync(term + TermStep, true, cancellationToken);
        _ = await state.IncrementTermAsync(ClusterMemberId.FromEndPoint(self), cancellationToken);
        _ = await wal.CommitAsync(last, cancellationToken);
        await wal.WaitForApplyAsync(last, cancellationToken);
        await wal.FlushAsync(cancellationToken);
    }

    private static void Finish(RaftDirectory directory, EndPoint self, long last)
    {
        // Closing the log writes the commit index, but does not report a failure.
        if (directory.ReadCheckpoint() is var checkpoint && checkpoint != (last, last))
        {
            throw new RaftException(RaftError.Directory,
                $"the log in {directory.LogPath} ends at {checkpoint}, not {last}: it could not be written");
        }

        VoterStore.Write(directory.VotersPath, new VoterSet([self]), last);
        directory.Complete(self);
    }

    // The entries stay in the log for the real machine.
    private sealed class NoMachine : IReplicatedMachine
    {
        public byte[] Apply(ulong index, ReadOnlySequence<byte> command) => [];

        public byte[] Save() => [];

        public void Load(ReadOnlyMemory<byte> state)
        {
        }
    }
}
