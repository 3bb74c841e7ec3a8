using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;

namespace Ublk.Node.Upkeep;

/// <summary>Withdraws the goal of a job. The planner then removes what the job has left.</summary>
internal sealed class CancelService(ClusterAccess cluster, JobRegistry jobs)
{
    public void Map(AdminRoutes routes) =>
        routes.Map(ClusterApi.CancelJob, call => CancelAsync(ulong.Parse(call[PathParameter.JobId])));

    private async Task<JobView> CancelAsync(ulong id)
    {
        ClusterState state = await cluster.Metadata.ReadAsync();
        JobRecord job = jobs.Required(id);

        // First, so that a command that is interrupted can be repeated.
        if (job.IsRunning)
        {
            await WithdrawAsync(job, state);
        }

        // Another step may end meanwhile. And below level 19, each command ends only one step.
        while (jobs.Find(id) is { IsRunning: true } now)
        {
            string text = $"{JobRecord.Cancelled}; {ConsequenceOf(job, cluster.Metadata.State)}";
            var cancel = new EndJobStep(id, now.Ended, text, (int)ExitCode.Failure) { Cancels = true };
            _ = await jobs.EndAsync(cancel, CancellationToken.None);
        }

        if (job.Steps is [{ Kind: JobStepKind.Scrub } scrub] &&
            state.VolumeWithId(scrub.Volume) is { Attachment: { IsTemporary: false } host } volume)
        {
            await StopScrubAsync(job, volume, host.Node);
        }

        return jobs.ViewOf(jobs.Required(id), []);
    }

    private static string ConsequenceOf(JobRecord job, ClusterState state) => job.Kind switch
    {
        JobKind.NodeDrain =>
            $"what has moved stays so, and node {job.Subject} is cordoned; to use it again: " +
            $"qublk node uncordon {job.Subject}",
        JobKind.DiskDrain => "what has moved stays so, and the disk takes replicas again",
        JobKind.Maintenance => $"node {job.Subject} may still be in use; to end its maintenance: " +
            $"qublk node maintain {job.Subject} --end",
        _ when job.IsOfBackups => "the schedule runs again at its next time, and reuses what is stored",
        _ when job.IsUnasked => "the cluster begins it again later if the volume's settings still ask for it",
        _ => RestoresOf(job, state).FirstOrDefault()?.Remains() ?? "what has taken effect stays so",
    };

    private static IEnumerable<RestoreGroup> RestoresOf(JobRecord job, ClusterState state) =>
        from step in job.Steps
        from volume in state.Volumes.Where(one => one.Id == step.Volume)
        let restore = step.Restore ?? volume.Restore
        where step.Kind == JobStepKind.Restore && restore is not null
        select new RestoreGroup(state, volume, restore);

    private async Task WithdrawAsync(JobRecord job, ClusterState before)
    {
        foreach (JobStep step in job.Steps.Where(one => one.Kind == JobStepKind.Restore))
        {
            // A later rollback may have taken this one's place.
            if (before.VolumeWithId(step.Volume)?.Restore is { Problem: null } restore &&
                restore.Id == (step.Restore ?? restore).Id)
            {
                _ = await cluster.ExecuteAsync(new EndRestore(restore.Id, RestoreRecord.Cancelled), default);
            }
        }

        if (job.Kind is JobKind.NodeDrain or JobKind.DiskDrain)
        {
            await cluster.UpdateNodeAsync(job.Subject, node => EndOfDrain(job, node), CancellationToken.None);
        }
    }

    private async Task StopScrubAsync(JobRecord job, VolumeRecord volume, uint host)
    {
        try
        {
            _ = await cluster.AskAsync(host, NodeRpcs.StopScrub, new(volume.Name), CancellationToken.None);
        }
        catch (CommandException failure)
        {
            throw new CommandException(
                failure.Code,
                $"job {job.Id} is cancelled, but the comparison may run to its end: {failure.Message}");
        }
    }

    private static ClusterCommand? EndOfDrain(JobRecord job, NodeRecord node)
    {
        if (job.Kind == JobKind.DiskDrain)
        {
            return new SetDisks(node.Id, node.Version, [.. node.Disks.Select(
                disk => disk.Name == job.Steps[0].Leaving!.Disk ? disk with { IsDraining = false } : disk)]);
        }

        return node.Standing != NodeStanding.Draining ? null
            : new ChangeNode(node.Id, node.Version) { Standing = NodeStanding.Cordoned };
    }
}
