using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire;

namespace Ublk.Node.Upkeep;

/// <summary>Doubles the pause before a job with each attempt in a row that has not helped.</summary>
internal sealed class JobBackoff(long patienceMs)
{
    private readonly Dictionary<string, (JobRecord Last, int Count, long AtMs)> _byTitle =
        new(StringComparer.Ordinal);

    private readonly Backoff _backoff =
        new(TimeSpan.FromMilliseconds(2 * Goal.GoneMs), TimeSpan.FromMilliseconds(6 * patienceMs));

    private HashSet<ulong> _running = [];

    public void Follow(IReadOnlyList<JobRecord> jobs, long nowMs)
    {
        foreach (JobRecord job in jobs.Where(one => !one.IsRunning && _running.Contains(one.Id)))
        {
            // Only the next comparison shows whether a catch-up has helped.
            _ = _byTitle.Remove(job.Title, out var before);
            if (job.ExitCode != 0 || job.Kind is JobKind.CatchUp or JobKind.UnfinishedChange)
            {
                _byTitle[job.Title] = (job, before.Count + 1, nowMs);
            }
        }

        double keptMs = 2 * _backoff.Longest.TotalMilliseconds;
        foreach (var old in _byTitle.Where(one => nowMs - one.Value.AtMs > keptMs))
        {
            Forget(old.Key);
        }

        _running = [.. jobs.Where(job => job.IsRunning && job.IsUnasked).Select(job => job.Id)];
    }

    public void Forget(string title) => _byTitle.Remove(title);

    public Decision.Wait? PauseOf(JobRecord next, long nowMs)
    {
        if (_byTitle.GetValueOrDefault(next.Title) is not ({ } last, var count, var atMs))
        {
            return null;
        }

        long pauseMs = last.IsCancelled ? patienceMs : (long)_backoff.After(count).TotalMilliseconds;
        return nowMs - atMs >= pauseMs ? null : new(
            $"job {last.Id} ({last.Title}) is repeated only after {Durations.Format(pauseMs / 1000)}; its " +
            $"result was: {last.Result}", LimitMs: null);
    }
}
