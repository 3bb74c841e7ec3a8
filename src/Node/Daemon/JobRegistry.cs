using Ublk.Node.Common;
using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>This daemon's running and recently finished jobs. Thread-safe.</summary>
/// <param name="events">Receives an event when a job starts or ends.</param>
/// <param name="time">Clock.</param>
internal sealed class JobRegistry(RecentEvents events, TimeProvider time)
{
    private const int Kept = 100;
    private static readonly TimeSpan s_waitLimit = TimeSpan.FromSeconds(20);

    private readonly Lock _lock = new();
    private readonly SortedDictionary<ulong, JobView> _jobs = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private ulong _last;

    /// <summary>All jobs, ordered by number.</summary>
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

    /// <summary>Starts a job in the background.</summary>
    /// <param name="subject">The volume or node it is about.</param>
    /// <param name="title">Human-readable title.</param>
    /// <param name="work">Does the work and reports progress.</param>
    public JobView Start(string subject, string title, Func<JobProgress, Task> work)
    {
        JobView job;
        lock (_lock)
        {
            job = new JobView
            {
                Id = ++_last, Title = title, Stage = JobStage.Running, Step = "starting", ExitCode = 0,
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

    /// <summary>Returns a job once it is newer than the given version, or after some seconds.</summary>
    /// <param name="id">Its number.</param>
    /// <param name="version">The version that the caller knows; 0 for none.</param>
    /// <param name="cancellationToken">Ends the wait.</param>
    /// <exception cref="CommandException">There is no such job.</exception>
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

/// <summary>Reports a job's progress.</summary>
/// <param name="say">Callback that receives each report.</param>
internal sealed class JobProgress(Action<string, double?> say)
{
    /// <summary>Reports the current step.</summary>
    /// <param name="step">Human-readable description.</param>
    /// <param name="part">Overall progress from 0 to 1; null if unknown.</param>
    public void Say(string step, double? part = null) => say(step, part);
}
