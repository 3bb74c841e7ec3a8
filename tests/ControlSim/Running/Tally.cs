using System.Runtime.InteropServices;

namespace Ublk.ControlSim;

/// <summary>Counts the histories of a run, and prints them at its end, also if a signal ends it.</summary>
internal sealed class Tally : IDisposable
{
    private const int ProgressStep = 2500;

    private readonly Lock _lock = new();
    private readonly List<(int Seed, Failure Failure)> _failures = [];
    private readonly Dictionary<string, int> _reached = new(StringComparer.Ordinal);
    private readonly string[] _covered;
    private readonly PosixSignalRegistration[] _signals;
    private int _count;
    private long _virtualMs;
    private bool _isPrinted;

    /// <param name="covered">The verbs and routes whose successes it prints.</param>
    public Tally(IEnumerable<string> covered)
    {
        _covered = [.. covered];

        // These handlers get threads of their own, so they also work while a history hangs.
        _signals =
        [
            .. new[] { PosixSignal.SIGINT, PosixSignal.SIGTERM }.Select(signal =>
                PosixSignalRegistration.Create(signal, _ => Print($"stopped by {signal} in seed {Seed}"))),
        ];
    }

    public static double UsedSeconds => Environment.CpuUsage.TotalTime.TotalSeconds;

    /// <summary>That of the history that runs.</summary>
    public int Seed { get; set; }

    public bool IsClean => _failures.Count == 0;

    public int FailuresOf(string check) => _failures.Count(one => one.Failure.Check == check);

    public void Add(World world)
    {
        lock (_lock)
        {
            (_count, _virtualMs) = (_count + 1, _virtualMs + world.NowMs);
            foreach (string name in world.Reached)
            {
                _reached[name] = _reached.GetValueOrDefault(name) + 1;
            }

            if (world.Failure is { } failure)
            {
                _failures.Add((Seed, failure));
            }

            if (_count % ProgressStep == 0)
            {
                Console.WriteLine(Lines(stop: null).Last());
            }
        }
    }

    /// <summary>Prints only once, because 'timeout' sends its signal twice.</summary>
    /// <param name="stop">Says why the run has ended early; null if it has not.</param>
    public void Print(string? stop)
    {
        lock (_lock)
        {
            if (!_isPrinted)
            {
                _isPrinted = true;
                Console.WriteLine(string.Join('\n', Lines(stop)));
            }
        }
    }

    public void Dispose() => Array.ForEach(_signals, signal => signal.Dispose());

    private IEnumerable<string> Lines(string? stop)
    {
        foreach (string name in _covered)
        {
            yield return $"{_reached.GetValueOrDefault(name),7} {name}";
        }

        foreach (var same in _failures.GroupBy(one => one.Failure.Check, StringComparer.Ordinal))
        {
            yield return $"{same.Key}: {same.Count()} times, with the seeds " +
                string.Join(' ', same.Take(8).Select(one => one.Seed));
            yield return $"  eng/sim --control --seed {same.First().Seed}  # {same.First().Failure.Text}";
        }

        if (stop is not null)
        {
            yield return stop;
        }

        int some = Math.Max(1, _count);
        yield return $"{_count} histories, {_failures.Count} failed; each simulated " +
            $"{_virtualMs / 1000.0 / some:F0} s in {1000 * UsedSeconds / some:F1} ms of processor time";
    }
}
