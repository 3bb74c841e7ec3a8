using Ublk.Common;
using Ublk.Csi.Kubernetes;
using Ublk.Wire;

namespace Ublk.Csi.Controllers;

/// <summary>Something that is to be done. It is run again for as long as it is listed.</summary>
/// <param name="Name">Identifies it, and names it in the log.</param>
internal sealed record WorkItem(string Name, Func<CancellationToken, Task> RunAsync)
{
    /// <summary>The pause after a success; by default, time for the watches to show its effect.</summary>
    public TimeSpan Rest { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The object that gets an event if it fails, and the event's reason.</summary>
    public (KubeKind Kind, KubeObject Subject, string Reason)? Failure { get; init; }
}

/// <summary>
/// Runs the items that are listed, several at once, and a failed one after a growing pause.
/// </summary>
internal sealed class WorkLoop(ControllerContext context, Func<KubeState, IEnumerable<WorkItem>> list)
{
    private const int MaxRunning = 8;

    // Many failures pass within a second or two, such as a deletion that comes before the unmount.
    private const int QuietFailures = 3;

    // Changes come in bursts.
    private static readonly TimeSpan s_gather = TimeSpan.FromMilliseconds(50);

    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(0.25), TimeSpan.FromSeconds(15));

    private readonly KeyedRunner<Attempt> _runs = new(context.Time);

    /// <summary>Ends only when it is cancelled and nothing runs any more, or by a bug.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        try
        {
            for (; ; await Task.Delay(s_gather, context.Time, ending))
            {
                Task changed = context.Changed;
                _ = await Task.WhenAny([changed, .. await StartDueAsync(ending)]).WaitAsync(ending);
            }
        }
        finally
        {
            await _runs.DrainAsync();
        }
    }

    // Returns the tasks after whose end more may be due.
    private async Task<List<Task>> StartDueAsync(CancellationToken ending)
    {
        var items = list(context.State).ToDictionary(item => item.Name, StringComparer.Ordinal);
        await Task.WhenAll(_runs.All.Where(run => !run.IsRunning).Select(run => run.Work));
        await _runs.DropAsync(run => run.Work.IsCompletedSuccessfully && !items.ContainsKey(run.Key));
        List<Task> running = [.. _runs.Running.Select(run => run.Work)], resting = [];
        foreach (WorkItem item in items.Values)
        {
            KeyedRun<Attempt>? last = _runs.LastOf(item.Name);
            Attempt attempt = last?.State ?? new(new FailureLog(context.Log, item.Name));
            if (!attempt.Resting.IsCompleted)
            {
                resting.Add(attempt.Resting);
            }
            else if (running.Count < MaxRunning && (last is null || !running.Contains(last.Work)))
            {
                _runs.Start(item.Name, attempt, _ => TryAsync(item, attempt, ending), ending);
                running.Add(_runs.LastOf(item.Name)!.Work);
            }
        }

        return [.. running, .. resting];
    }

    private async Task TryAsync(WorkItem item, Attempt attempt, CancellationToken ending)
    {
        TimeSpan pause = item.Rest;
        try
        {
            await item.RunAsync(ending);
            attempt.Failures = 0;
            attempt.Log.Clear();
        }
        catch (Exception failure) when (CsiErrors.StatusOf(failure) is { Detail: var problem })
        {
            pause = s_backoff.After(++attempt.Failures);
            if (attempt.Failures > QuietFailures)
            {
                await TellAsync(item, attempt, problem, ending);
            }
        }

        attempt.Resting = Task.Delay(pause, context.Time, ending);
    }

    private async Task TellAsync(WorkItem item, Attempt attempt, string problem, CancellationToken ending)
    {
        if (item.Failure is var (kind, subject, reason))
        {
            await context.Events.TellAsync(kind, subject, reason, problem, ending);
        }
        else
        {
            attempt.Log.Tell(problem);
        }
    }

    private sealed class Attempt(FailureLog log)
    {
        public Task Resting { get; set; } = Task.CompletedTask;

        public int Failures { get; set; }

        public FailureLog Log => log;
    }
}
