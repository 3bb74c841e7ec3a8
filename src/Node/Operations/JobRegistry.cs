using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>The cluster's jobs, as this node's metadata has them. Any thread.</summary>
/// <param name="events">Receives an event when a job starts or ends.</param>
internal sealed class JobRegistry(ClusterAccess cluster, RecentEvents events, TimeProvider time)
{
    private static readonly TimeSpan s_waitLimit = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(250);

    private readonly Lock _lock = new();
    private readonly Dictionary<ulong, JobView> _shown = [];

    // The metadata drops a job that has outlasted many later ones as soon as another begins. Whoever waits
    // for it must still learn how it has ended.
    private volatile JobRecord[] _lastEnded = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private Dictionary<ulong, bool> _announced = [];

    /// <summary>All jobs, sorted by number.</summary>
    public IEnumerable<JobRecord> All => cluster.Metadata.State.Jobs;

    /// <summary>Completes at the next change.</summary>
    public Task Changed => Volatile.Read(ref _changed).Task;

    /// <summary>Whether this node's planner has to carry out a job now.</summary>
    public bool IsDueHere(JobRecord job) => job.IsRunning && !job.IsOfBackups && cluster.Metadata.IsLeader;

    /// <summary>Accepts a job. Repeating the request for a running job returns that job.</summary>
    public async Task<JobView> BeginAsync(JobRecord job, CancellationToken cancellationToken)
    {
        var begin = new BeginJob(job with { BeganAtMs = time.GetUtcNow().ToUnixTimeMilliseconds() });
        ulong id = (await cluster.ExecuteAsync(begin, cancellationToken)).Number;
        return ViewOf(Find(id) ?? begin.Job with { Id = id }, []);
    }

    /// <summary>Records the end of a step.</summary>
    public Task<CommandAnswer> EndAsync(EndJobStep end, CancellationToken cancellationToken) =>
        cluster.ExecuteAsync(
            end with { AtMs = time.GetUtcNow().ToUnixTimeMilliseconds() }, cancellationToken);

    /// <summary>Returns a job once it differs from the given version, or after some seconds.</summary>
    /// <exception cref="CommandException">There is no such job.</exception>
    public async Task<JobView> WaitAsync(ulong id, ulong version, CancellationToken cancellationToken)
    {
        long start = time.GetTimestamp();
        if (version == 0)
        {
            // Another node may have accepted or ended it a moment ago.
            _ = await cluster.NewestAsync(cancellationToken);
        }

        while (true)
        {
            Task changed = Changed;
            JobRecord job = Required(id);
            JobView view = ViewOf(job, await ProgressAsync(job, cancellationToken));
            if (view.Version != version || !job.IsRunning || time.GetElapsedTime(start) > s_waitLimit)
            {
                return view;
            }

            await changed.WaitAtMostAsync(s_lookPause, time, cancellationToken);
            cancellationToken.ThrowIfCancellationRequested();
        }
    }

    /// <summary>A job for an operator.</summary>
    public JobView ViewOf(JobRecord job, IEnumerable<JobProgressReport> reports)
    {
        JobProgressReport? now = reports.FirstOrDefault(report => report.Job == job.Id);
        string[] volumes = VolumesOf(job, isAboutVolume: job.Node is null && job.Kind != JobKind.Balance);
        lock (_lock)
        {
            JobView? before = _shown.GetValueOrDefault(job.Id);
            var view = new JobView
            {
                Id = job.Id,
                Title = job.Title,
                Kind = ValueWords.Of(job.Kind),

                // Records compare lists by reference, and the version must stay while nothing changes.
                Volumes = before?.Volumes?.SequenceEqual(volumes, StringComparer.Ordinal) == true
                    ? before.Volumes : volumes,
                Node = job.Node,
                Replica = job.Replica,
                Stage = job switch
                {
                    { IsRunning: true } => JobStage.Running,
                    { ExitCode: 0 } => JobStage.Done,
                    _ => JobStage.Failed,
                },
                Step = !job.IsRunning ? job.Result ?? "" : now?.Step ??
                    (cluster.Metadata.Leader is null ? "waiting for a metadata leader" : null) ??
                    before?.Step ??
                    (job.IsOfBackups ? $"waiting for node {job.Subject} or its other backups" : "starting"),
                Progress = ProgressOf(job, now),
                ExitCode = job.IsRunning ? 0 : job.ExitCode,
                Version = before?.Version ?? 0,
                BeganAt = DateTimeOffset.FromUnixTimeMilliseconds(job.BeganAtMs),
                EndedAt = job is { IsRunning: false, EndedAtMs: { } endedMs }
                    ? DateTimeOffset.FromUnixTimeMilliseconds(endedMs) : null,
            };
            return _shown[job.Id] = view == before ? view : view with { Version = view.Version + 1 };
        }
    }

    private string[] VolumesOf(JobRecord job, bool isAboutVolume)
    {
        HashSet<string> ids = [.. job.Steps.Select(step => step.Volume)];
        IEnumerable<string> names = ids.Count == 0 ? []
            : cluster.Metadata.State.Volumes.Where(one => ids.Contains(one.Id)).Select(one => one.Name);
        return [.. (isAboutVolume ? names.Prepend(job.Subject) : names).Distinct(StringComparer.Ordinal)];
    }

    private static double? ProgressOf(JobRecord job, JobProgressReport? now)
    {
        if (!job.IsRunning)
        {
            return job.ExitCode == 0 ? 1 : null;
        }

        double? part = job.Ended > 0 ? now?.Part ?? 0 : now?.Part;
        return (job.Ended + part) / (job.Ended + job.Steps.Count);
    }

    /// <summary>Follows the metadata until it is cancelled.</summary>
    public async Task FollowAsync(CancellationToken ending)
    {
        _announced = All.Where(job => !job.IsRunning).ToDictionary(job => job.Id, _ => false);
        while (!ending.IsCancellationRequested)
        {
            ulong revision = cluster.Metadata.State.Revision;
            Announce();
            _ = await cluster.Metadata.ChangedAsync(revision, ending);
        }
    }

    /// <summary>A job by its number; null if there is none.</summary>
    public JobRecord? Find(ulong id) => All.FirstOrDefault(job => job.Id == id);

    public JobRecord Required(ulong id) =>
        Find(id) ?? _lastEnded.LastOrDefault(job => job.Id == id) ?? throw new CommandException(
            ExitCode.NotFound, $"there is no job {id}, or it ended long ago", "see 'qublk job list'");

    private async Task<IEnumerable<JobProgressReport>> ProgressAsync(
        JobRecord job, CancellationToken cancellationToken)
    {
        string? leader = cluster.Metadata.Leader;
        bool IsWorker(NodeRecord node) => job.BackupNode is { } own ? node.Id == own : node.Address == leader;
        return !job.IsRunning || IsDueHere(job) ? cluster.Node.Work.Jobs
            : (await cluster.ObserveAsync(
                cluster.Metadata.State, leader, IsWorker, QueryTimeout.Short, cancellationToken)).Jobs;
    }

    private void Announce()
    {
        lock (_lock)
        {
            JobRecord[] jobs = [.. All];
            foreach (JobRecord job in jobs)
            {
                // Every node sees a recorded job; the one that carries it out keeps its events. Backups have
                // events of their own.
                bool isKept = cluster.Metadata.IsLeader;
                if (!_announced.ContainsKey(job.Id) && !job.IsOfBackups)
                {
                    events.Add(EventKinds.JobBegan, job.Subject, $"job {job.Id}: {job.Title}", isKept);
                }

                if (!job.IsRunning && _announced.GetValueOrDefault(job.Id, true))
                {
                    _lastEnded = [.. _lastEnded.Append(job).TakeLast(ClusterRules.KeptJobs)];
                    if (!job.IsOfBackups)
                    {
                        events.Add(
                            job.ExitCode == 0 ? EventKinds.JobDone : EventKinds.JobFailed, job.Subject,
                            $"job {job.Id}: {job.Title}: {job.Result}", isKept);
                    }
                }
            }

            _announced = jobs.ToDictionary(job => job.Id, job => job.IsRunning);
            foreach (ulong old in _shown.Keys.Except(_announced.Keys).ToArray())
            {
                _ = _shown.Remove(old);
            }

            Interlocked.Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously))
                .SetResult();
        }
    }
}
