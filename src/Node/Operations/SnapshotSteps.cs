using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;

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
                    : $"it has the contents of snapshot {first.Title}" + (first.Undo is null ? ""
                        : $"; to undo that: qublk snapshot rollback {volume.Name}@{first.Undo}");
            }

            if (restore.Source != first!.Source)
            {
                throw new CommandException(
                    ExitCode.Busy, $"a rollback to snapshot {restore.Title} has taken this one's place");
            }

            if (restore.Problem is { } problem)
            {
                throw new CommandException(
                    ExitCode.BadImage, $"{problem}; see 'qublk volume explain {volume.Name}'");
            }

            try
            {
                await ContinueAsync(volume, restore);
            }
            catch (Exception failure) when (failure is CommandException or ConflictException)
            {
                work.Say($"trying again: {failure.Message}");

                // A writer that has failed a request may have lost earlier ones.
                await (ExitCodes.Of(failure) == ExitCode.Failure ? target.ReleaseAsync() : Task.CompletedTask)
                    .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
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
        return damaged.Length > 0
            ? throw new CommandException(ExitCode.BadImage,
                $"copies of snapshots are damaged, and cannot be repaired: {string.Join(", ", damaged)}; " +
                $"see 'qublk snapshot list {volume.Name}'")
            : nodes.Length == 0 ? ""
            : $"; verified {reports.Sum(one => one?.Checked ?? 0)} copies of snapshots, and repaired " +
                $"{reports.Sum(one => one?.Repaired ?? 0)}" + string.Concat(nodes.Zip(reports)
                    .Where(pair => pair.Second is null)
                    .Select(pair => $"; the copies on node {pair.First.Name} were not verified"));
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
