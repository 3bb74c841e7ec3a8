using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>What scheduled backups need of their node.</summary>
/// <param name="Scratches">Lists a place on each of the node's disks that works.</param>
/// <param name="Tell">Publishes an event.</param>
/// <param name="Show">Publishes how far a job is; null when it has ended.</param>
internal sealed record BackupSchedulerContext(
    uint Node, Func<IReadOnlyList<TrialScratch>> Scratches, BackupWorker RunAsync, Action<ControlNote> Tell,
    Action<JobProgressReport?> Show)
{
    /// <summary>Deletes the image that a killed trial restore has left beside the replicas.</summary>
    public void ClearScratch()
    {
        foreach (TrialScratch left in Scratches().Where(one => Directory.Exists(one.Folder)))
        {
            Directory.Delete(left.Folder, recursive: true);
        }
    }
}

/// <summary>
/// Runs this node's backup schedules, one round at a time, each as a job. The work is done by child
/// processes, so that a slow store or a lack of memory cannot harm the daemon's I/O.
/// </summary>
internal sealed class BackupScheduler(
    IClusterMetadata metadata, BackupSchedulerContext context, TimeProvider time)
{
    private long NowMs => time.GetUtcNow().ToUnixTimeMilliseconds();

    /// <summary>
    /// Does what an operator has asked for, or else what is due; false if there is nothing.
    /// </summary>
    public async Task<bool> WorkAsync(CancellationToken ending)
    {
        // After a restart, this node's copy may still have a schedule that was cleared meanwhile.
        if (JobIn(metadata.State) is null && NextIn(metadata.State) is null)
        {
            return false;
        }

        ClusterState state = await metadata.ReadAsync(ending);
        if (JobIn(state) is { } job)
        {
            await ContinueAsync(job, state, ending);
        }
        else if (NextIn(state) is var (first, work))
        {
            await RunAsync(await BeginAsync(first, work, state, ending), first, work, ending);
        }

        return true;
    }

    private JobRecord? JobIn(ClusterState state) =>
        state.Jobs.FirstOrDefault(job => job.BackupNode == context.Node);

    // Backups come before trial restores, and the longest wait first.
    private (ScheduledBackup First, BackupWork Work)? NextIn(ClusterState state)
    {
        long nowMs = NowMs;
        return (from one in BackupGroups.OfNode(state, context.Node)
                let work = BackupTimetable.DueOf(one.Schedule, one.History, nowMs)
                where work is not null
                orderby work == BackupWork.Trial, one.History.LastRun?.AtMs
                select ((ScheduledBackup, BackupWork)?)(one, work.Value)).FirstOrDefault();
    }

    // What was due before a restart is still due, and gets a new job.
    private Task ContinueAsync(JobRecord job, ClusterState state, CancellationToken ending)
    {
        if (BackupGroups.OfNode(state, context.Node).FirstOrDefault(job.Steps[0].AsksFor) is { } first)
        {
            return RunAsync(job, first, BackupWork.Run, ending);
        }

        return EndAsync(job, job.IsUnasked ? "it was interrupted, and continues in a new job"
            : "the schedule has changed, or has no volume that can be backed up", ending);
    }

    // Null until the cluster's level has risen.
    private async Task<JobRecord?> BeginAsync(
        ScheduledBackup first, BackupWork work, ClusterState state, CancellationToken ending)
    {
        if (state.Level < ClusterRules.Level)
        {
            return null;
        }

        string title = work == BackupWork.Trial ? "scheduled trial restore from" : "scheduled backups to";
        JobRecord job = JobRecord.Of(
            JobKind.ScheduledBackup, ScheduleRules.NodeNameOf(first.Schedule, state),
            $"{title} {first.Schedule.Repository}", [new(JobStepKind.Backup, "") { Node = context.Node }]);
        CommandAnswer answer =
            await metadata.ExecuteAsync(new BeginJob(job with { BeganAtMs = NowMs }), ending);
        return answer.Status == CommandStatus.Done ? job with { Id = answer.Number } : null;
    }

    private async Task RunAsync(
        JobRecord? job, ScheduledBackup first, BackupWork work, CancellationToken ending)
    {
        var round = new BackupRound(metadata, context, job, time, ending);
        try
        {
            await (work == BackupWork.Trial ? round.TryRestoreAsync(first) : round.BackUpAsync(first));
        }
        finally
        {
            context.Show(null);
        }

        if (job is not null && !ending.IsCancellationRequested)
        {
            string done =
                $"{(work == BackupWork.Trial ? "restored" : "backed up")} {Phrase.Some(round.Done)}";
            await EndAsync(job, round.Problem, ending, done);
        }
    }

    private Task<CommandAnswer> EndAsync(
        JobRecord job, string? problem, CancellationToken ending, string done = "") => metadata.InsistAsync(
        new EndJobStep(job.Id, 0, problem ?? done, problem is null ? 0 : (int)ExitCode.Failure)
        {
            AtMs = NowMs,
        },
        time, ending);
}
