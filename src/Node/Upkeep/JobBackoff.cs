using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Upkeep;

/// <summary>Doubles the pause before a job with each attempt in a row that has not helped.</summary>
internal sealed class JobBackoff(long patienceMs)
{
    private readonly Dictionary<string, (JobRecord Last, int Count, long AtMs)> _byTitle =
        new(StringComparer.Ordinal);

    private HashSet<ulong> _running = [];

    private long LongestMs => 6 * patienceMs;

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

        foreach (var old in _byTitle.Where(one => nowMs - one.Value.AtMs > 2 * LongestMs))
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

        long pauseMs =
            last.IsCancelled ? patienceMs : Math.Min(Goal.GoneMs << Math.Min(count, 10), LongestMs);
        return nowMs - atMs >= pauseMs ? null : new(
            $"job {last.Id} ({last.Title}) is repeated only after {Durations.Format(pauseMs / 1000)}; its " +
            $"result was: {last.Result}", LimitMs: null);
    }
}
