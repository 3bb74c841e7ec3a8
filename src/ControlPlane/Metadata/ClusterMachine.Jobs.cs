namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for jobs.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, BeginJob begin)
    {
        if (begin.Job is not { Subject: not null, Title: not null, Id: < int.MaxValue } job ||
            !AreValid(job.Steps))
        {
            return Change.Not(CommandStatus.Invalid, "invalid job");
        }

        if (state.Jobs.FirstOrDefault(running => running.Covers(job)) is { } same)
        {
            return Change.Nothing with { Number = (uint)same.Id };
        }

        state = WithJob(state, job);
        return Change.To(state) with { Number = (uint)state.Jobs[^1].Id };
    }

    private static Change Apply(ClusterState state, EndJobStep end) =>
        state.Jobs.Any(job => job.Id == end.Job && job.IsRunning && job.Ended == end.Step)
            ? Change.To(state with
            {
                RecordedJobs = [.. state.Jobs.Select(job => job.Id == end.Job ? job.After(end) : job)],
            })
            : Change.Nothing;

    private static bool AreValid(IReadOnlyList<JobStep?>? steps) =>
        steps?.All(step => step is { Volume: not null }) == true;

    // Hourly backups would push all other jobs out of the list. The last failure stays.
    private static bool Replaces(JobRecord job, JobRecord old, ClusterState state) => Repeats(job, old) &&
        old.Id != state.Jobs.LastOrDefault(one => Repeats(job, one) && one.ExitCode != 0)?.Id;

    private static bool Repeats(JobRecord job, JobRecord old) =>
        job.StoredKind == JobKind.ScheduledBackup && (job.Title, job.Subject) == (old.Title, old.Subject);

    private static ClusterState WithJob(ClusterState state, JobRecord job) => state with
    {
        RecordedJobs =
        [
            .. state.Jobs.Where((old, at) => old.IsRunning ||
                (at > state.Jobs.Count - ClusterRules.KeptJobs && !Replaces(job, old, state))),
            job with { Id = Math.Max(job.Id, state.Jobs is [.., var last] ? last.Id : 0) + 1 },
        ],
    };
}
