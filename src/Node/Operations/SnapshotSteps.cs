using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Operations;

/// <summary>The parts of jobs that concern a volume's snapshots. The nodes do the work.</summary>
internal sealed class SnapshotSteps(ClusterAccess cluster, VolumeWork target, JobWork work)
{
    /// <summary>
    /// Provides a writer until the volume's restore has ended, however long nodes are away.
    /// </summary>
    public async Task<string> RestoreAsync()
    {
        VolumeRecord volume = await target.ReadAsync();
        RestoreRecord? first = volume.Restore;
        for (; ; volume = await target.ReadAsync())
        {
            if (volume.Restore is not { } restore)
            {
                return first is null ? "it has the contents of its snapshot"
                    : $"it has the contents of snapshot {first.Title}{WayBack(volume, first.Undo)}";
            }

            if (restore.Source != first!.Source)
            {
                throw new CommandException(
                    ExitCode.Busy, $"a rollback to snapshot {restore.Title} has taken this one's place");
            }

            if (restore.Problem is { } problem)
            {
                throw new CommandException(
                    ExitCode.BadImage, problem, $"see 'qublk volume explain {volume.Name}'");
            }

            try
            {
                await ContinueAsync(volume, restore);
            }
            catch (CommandException shortage) when (shortage.Reason == Reasons.NoSpace)
            {
                work.Say($"waiting, because {shortage.Message}");
                await work.PauseAsync(JobWork.GoneAfter);
            }
            catch (Exception failure) when (failure is CommandException or ConflictException)
            {
                work.Say($"trying again: {failure.Message}");

                // A writer that has failed a request may have lost earlier ones.
                if (ExitCodes.Of(failure) == ExitCode.Failure)
                {
                    await target.ReleaseAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                }

                await work.PauseAsync(JobWork.LookPause);
            }
        }
    }

    /// <summary>Waits until the replicas have made the copies that they can make.</summary>
    public async Task AwaitCopiesAsync()
    {
        while (await target.ReadAsync() is { StoredSnapshots: not null } volume &&
            await cluster.PendingCopiesAsync(volume, work.Ending) is > 0 and int pending)
        {
            work.Say($"copying snapshots: {pending} left");
            await work.PauseAsync(JobWork.LookPause / 2);
        }
    }

    /// <summary>Refuses a new replica that would cost a snapshot, unless it replaces a lost one.</summary>
    public async Task AdmitAsync(VolumeRecord volume, ReplicaSpecification place, ReplicaRecord? leaving)
    {
        ObservedCluster observed = await cluster.ReadForAsync(volume.Name, work.Ending);
        if (observed.State.Node(place.Node) is not { } node ||
            (leaving is not null && observed.StatusOf(volume, leaving) is not { IsOpen: true }))
        {
            return;
        }

        ReplicaSpace space;
        try
        {
            string disk = place.Disk ?? DiskRecord.FirstName;
            space = await cluster.Node.Rpcs.AskAsync(
                node, SnapshotRpcs.Space, new(new(volume.Id, 0), null, false) { Disk = disk }, work.Ending);
        }
        catch (CommandException)
        {
            // An older release cannot tell, and a node or disk that is out of order fails the next step.
            return;
        }

        long bytes = volume.Replicas.Max(one => observed.StatusOf(volume, one)?.AllocatedBytes ?? 0);
        ReplicaSpace[] disks = [space with { Cost = new(bytes), OlderPointBytes = null }];
        if (SpaceAdmission.ProblemOf(disks, writeQuorum: 0, disks) is { } problem)
        {
            throw new CommandException(ExitCode.Failure, problem) { Reason = Reasons.NoSpace };
        }
    }

    /// <summary>Has each node verify its copies; returns what to add to the scrub's result.</summary>
    /// <exception cref="CommandException">A copy stays damaged.</exception>
    public async Task<string> ScrubAsync()
    {
        VolumeRecord volume = await target.ReadAsync();
        var request = new PeerCopyScrubRequest(volume.Id, HexIds.NextText());
        ClusterState state = cluster.Metadata.State;
        NodeRecord[] nodes = [.. volume.Snapshots.SelectMany(one => one.CopiesIn(state))
            .Select(place => place.Node).Distinct().Select(node => state.Node(node)!)];
        CopyScrubReport?[] reports = await Task.WhenAll(nodes.Select(node => ScrubAsync(node, request)));
        string[] damaged = [.. nodes.Zip(reports).SelectMany(pair => pair.Second?.Damaged ?? [],
            (pair, name) => $"{volume.Name}@{name} on node {pair.First.Name}")];
        await AwaitCopiesAsync();
        if (damaged.Length > 0)
        {
            throw new CommandException(ExitCode.BadImage,
                $"copies of snapshots are damaged, and cannot be repaired: {string.Join(", ", damaged)}",
                $"see 'qublk snapshot list {volume.Name}'");
        }

        if (nodes.Length == 0)
        {
            return "";
        }

        return $"; verified {reports.Sum(one => one?.Checked ?? 0)} copies of snapshots, and repaired " +
            $"{reports.Sum(one => one?.Repaired ?? 0)}" + string.Concat(nodes.Zip(reports)
                .Where(pair => pair.Second is null)
                .Select(pair => $"; the copies on node {pair.First.Name} were not verified"));
    }

    /// <summary>Reads all data of a volume's only replica, which a scrub cannot compare.</summary>
    /// <exception cref="CommandException">Some of it cannot be read.</exception>
    public async Task ReadAllAsync()
    {
        NodeRecord? writer = null;
        while (writer is null)
        {
            writer = await target.WriterAsync();
        }

        work.Say("reading the only replica");
        VolumeRecord volume = await target.ReadAsync();
        ReplicaRecord replica = ClusterAccess.ReplicaIn(volume, volume.WholeGroup.Replicas[0]);
        StreamPoint point = await cluster.Node.Rpcs.AskAsync(
            writer, SnapshotRpcs.Position, new(new(volume.Name, volume.Id), Holds: false), work.Ending);
        await using RemoteReading cut = await cluster.CutAsync(volume, replica, point, work.Ending);
        byte[] buffer = new byte[IFrozenImage.MaxReadBytes];
        foreach (ByteRange piece in DataRanges.Pieces(await cut.DataAsync(work.Ending), buffer.Length))
        {
            await cut.ReadAsync(piece.OffsetBytes, buffer.AsMemory(0, (int)piece.LengthBytes), work.Ending);
            work.ThrowIfEnded();
        }
    }

    private static string WayBack(VolumeRecord volume, string? undo)
    {
        if (undo is null)
        {
            return "";
        }

        return volume.Snapshot(undo) is { Copies.Count: > 0 }
            ? $"; to undo that: qublk snapshot rollback {volume.Name}@{undo}"
            : $"; that cannot be undone, because snapshot {volume.Name}@{undo} is gone";
    }

    private async Task<CopyScrubReport?> ScrubAsync(NodeRecord node, PeerCopyScrubRequest request)
    {
        try
        {
            for (work.Say("verifying the snapshots"); ; work.ThrowIfEnded())
            {
                if (await cluster.Node.Rpcs.AskAsync(node, SnapshotRpcs.Scrub, request, work.Ending)
                    is { IsDone: true } report)
                {
                    return report;
                }
            }
        }
        catch (CommandException)
        {
            return null;
        }
    }

    private async Task ContinueAsync(VolumeRecord volume, RestoreRecord restore)
    {
        if (await target.WriterAsync() is { } writer)
        {
            work.Say($"writing what differs from snapshot {restore.Title}", await cluster.Node.Rpcs.AskAsync(
                writer, SnapshotRpcs.Restore, new VolumeName(volume.Name, volume.Id), work.Ending));
        }
    }
}
