using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Wire;

namespace Ublk.Local;

/// <summary>Scrubs a mirror periodically and reports the results.</summary>
/// <param name="name">The volume's name in messages.</param>
/// <param name="leaveWord">Receives each result; if null, differences are only printed.</param>
internal sealed class LocalScrubs(
    MirrorTarget target, LocalOptions options, string name, Action<ScrubLine>? leaveWord,
    TimeProvider time)
{
    private const int MaxLines = 100;

    private readonly TaskCompletionSource _end = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ConcurrentQueue<ScrubDifference> _found = new();
    private Task _running = Task.CompletedTask;

    /// <summary>Schedules the first scrub.</summary>
    public void Start()
    {
        if (options.ScrubHours > 0)
        {
            _running = Background.WatchAsync("schedule of scrubs", RunAsync());
        }
    }

    /// <summary>Stops scheduling scrubs; a running scrub ends when the volume stops.</summary>
    /// <returns>Completes when the last scrub has ended.</returns>
    public Task EndAsync()
    {
        _ = _end.TrySetResult();
        return _running;
    }

    private async Task RunAsync()
    {
        var pause = TimeSpan.FromHours(options.ScrubHours);
        while (await Task.WhenAny(_end.Task, Task.Delay(pause, time)) != _end.Task)
        {
            await ScrubAsync();
        }
    }

    private async Task ScrubAsync()
    {
        _found.Clear();
        ScrubReport report;
        try
        {
            report = await target.ScrubAsync(new ScrubOptions(), _found.Enqueue);
        }
        catch (InvalidOperationException)
        {
            return; // The volume is not served now; wait for the next scrub.
        }

        List<string> lines = [.. _found.Take(MaxLines).Select(Describe)];
        lines.ForEach(line => Output.Note($"qublk: scrub of {name}: {line}"));
        leaveWord?.Invoke(new ScrubLine
        {
            EndedAt = time.GetUtcNow(),
            RegionsCompared = report.RegionsCompared,
            RegionsNotCompared = report.RegionsNotCompared,
            BlocksRepaired = report.BlocksRepaired,
            BlocksNotRepaired = report.BlocksNotRepaired,
            IsBrokenOff = report.IsBrokenOff,
            Differences = lines,
        });
    }

    private string Describe(ScrubDifference difference)
    {
        var wrong = new List<string>();
        foreach (int place in difference.Replicas)
        {
            wrong.Add(options.Images[place]);
        }

        return $"{difference.LengthBytes} bytes at {difference.OffsetBytes} differ in " +
            $"{string.Join(", ", wrong)}: {difference.DescribeOutcome()}";
    }
}
