using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>Long work of this daemon: what runs, and what ended lately. Any thread.</summary>
/// <param name="events">Hears of beginnings and ends.</param>
/// <param name="time">Clock.</param>
internal sealed class JobRegistry(RecentEvents events, TimeProvider time)
{
    private const int Kept = 100;
    private static readonly TimeSpan s_waitLimit = TimeSpan.FromSeconds(20);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<ulong, JobView> _jobs = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ulong _last;

    /// <summary>All of it, by rising number.</summary>
    public IReadOnlyList<JobView> All
    {
        get
        {
            lock (_lock)
            {
                return [.. _jobs.Values];
            }
        }
    }

    /// <summary>Begins work that goes on by itself.</summary>
    /// <param name="subject">The volume or node it is about.</param>
    /// <param name="title">What it is, for people.</param>
    /// <param name="work">Does it, and tells how far it is.</param>
    public JobView Start(string subject, string title, Func<JobProgress, Task> work)
    {
        JobView job;
        lock (_lock)
        {
            job = new JobView
            {
                Id = ++_last, Title = title, Stage = JobStage.Running, Step = "begins", ExitCode = 0,
                Version = 1, BeganAt = time.GetUtcNow(),
            };
            Put(job);
            foreach (ulong old in _jobs.Where(pair => pair.Value.Stage != JobStage.Running)
                .Select(pair => pair.Key).Take(Math.Max(0, _jobs.Count - Kept)).ToArray())
            {
                _ = _jobs.Remove(old);
            }
        }

        events.Add("job-began", subject, $"job {job.Id}: {title}");
        _ = RunAsync(job.Id, subject, work);
        return job;
    }

    /// <summary>Work, as soon as it is newer than a version, or after some seconds.</summary>
    /// <param name="id">Its number.</param>
    /// <param name="version">The version that the caller knows; 0 for none.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="CommandException">There is no such work.</exception>
    public async Task<JobView> WaitAsync(ulong id, ulong version, CancellationToken cancellationToken)
    {
        long start = time.GetTimestamp();
        while (true)
        {
            Task changed;
            lock (_lock)
            {
                if (!_jobs.TryGetValue(id, out JobView? job))
                {
                    throw new CommandException(ExitCode.NotFound,
                        $"there is no job {id} on this node, or it ended long ago; see 'qublk status'");
                }

                if (job.Version > version || job.Stage != JobStage.Running ||
                    time.GetElapsedTime(start) > s_waitLimit)
                {
                    return job;
                }

                changed = _changed.Task;
            }

            await Task.WhenAny(changed, Task.Delay(s_waitLimit, time, cancellationToken))
                .ConfigureAwait(false);
            cancellationToken.ThrowIfCancellationRequested();
        }
    }

    private async Task RunAsync(ulong id, string subject, Func<JobProgress, Task> work)
    {
        await Task.Yield();
        try
        {
            var progress = new JobProgress(
                (step, part) => Change(id, job => job with { Step = step, Progress = part }));
            await work(progress).ConfigureAwait(false);
            JobView done = Change(id, job => job with { Stage = JobStage.Done, Progress = 1 });
            events.Add("job-done", subject, $"job {id}: {done.Title}: {done.Step}");
        }
        catch (Exception failure) when (failure is not OutOfMemoryException)
        {
            ExitCode code = ExitCodes.Of(failure) ?? ExitCode.Failure;
            JobView failed = Change(id, job => job with
            {
                Stage = JobStage.Failed, Step = failure.Message, ExitCode = (int)code,
            });
            events.Add("job-failed", subject, $"job {id}: {failed.Title}: {failure.Message}");
        }
    }

    private JobView Change(ulong id, Func<JobView, JobView> change)
    {
        lock (_lock)
        {
            JobView before = _jobs[id];
            JobView after = change(before);
            after = after == before ? before : after with { Version = before.Version + 1 };
            Put(after);
            return after;
        }
    }

    private void Put(JobView job)
    {
        _jobs[job.Id] = job;
        _changed.SetResult();
        _changed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}

/// <summary>Tells how far a job is.</summary>
/// <param name="say">Hears it.</param>
internal sealed class JobProgress(Action<string, double?> say)
{
    /// <summary>What it does now.</summary>
    /// <param name="step">For people.</param>
    /// <param name="part">How far the whole is, 0 to 1; null where that is not known.</param>
    public void Say(string step, double? part = null) => say(step, part);
}
