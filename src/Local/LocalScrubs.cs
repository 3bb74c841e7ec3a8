using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.Local;

/// <summary>Scrubs a mirror periodically and reports the results.</summary>
/// <param name="name">The volume's name in messages.</param>
/// <param name="leaveWord">Receives each result; if null, differences are only printed.</param>
internal sealed class LocalScrubs(
    MirrorTarget target, Loop loop, LocalOptions options, string name, Action<ScrubLine>? leaveWord,
    TimeProvider time)
{
    private const int MaxLines = 100;

    private static readonly TimeSpan s_syncPause = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan s_fillPause = TimeSpan.FromMinutes(10);

    private readonly TaskCompletionSource _end = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly ConcurrentQueue<ScrubDifference> _found = new();
    private readonly SerialQueue _scrubs = new();
    private Task _running = Task.CompletedTask;

    /// <summary>Schedules the first scrub.</summary>
    public void Start()
    {
        target.OnRepaired = difference => Background.Start(
            "report of a repair", Task.Run(() => Output.Note($"qublk: {name}: {Describe(difference)}")));
        _running =
            Background.WatchAsync("schedule of scrubs", Task.WhenAll(FillChecksumsAsync(), RunAsync()));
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
        while (options.ScrubHours > 0 && await PauseAsync(TimeSpan.FromHours(options.ScrubHours)))
        {
            await _scrubs.RunAsync(ScrubAsync);
        }
    }

    // Only a scrub of all replicas gives them the checksums that they lack.
    private async Task FillChecksumsAsync()
    {
        TimeSpan pause = TimeSpan.Zero;
        while (await PauseAsync(pause))
        {
            pause = s_syncPause;
            if (await loop.InvokeAsync(
                () => target.LacksChecksums && target.Status().All(one => one.Stage == ReplicaStage.InSync)))
            {
                await _scrubs.RunAsync(ScrubAsync);
                pause = s_fillPause;
            }
        }
    }

    private async Task<bool> PauseAsync(TimeSpan pause)
    {
        await _end.Task.WaitAtMostAsync(pause, time);
        return !_end.Task.IsCompleted;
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
