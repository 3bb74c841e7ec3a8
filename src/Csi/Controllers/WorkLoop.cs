using Ublk.Csi.Kubernetes;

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
    private const double LongestPauseSeconds = 15;

    // Many failures pass within a second or two, such as a deletion that comes before the unmount.
    private const int QuietFailures = 3;

    // Changes come in bursts.
    private static readonly TimeSpan s_gather = TimeSpan.FromMilliseconds(50);

    private readonly Dictionary<string, Attempt> _attempts = new(StringComparer.Ordinal);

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
            await Task.WhenAll(_attempts.Values.Select(one => one.Running))
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // Returns the tasks after whose end more may be due.
    private async Task<List<Task>> StartDueAsync(CancellationToken ending)
    {
        var items = list(context.State).ToDictionary(item => item.Name, StringComparer.Ordinal);
        foreach ((string name, Attempt done) in
            _attempts.Where(one => one.Value.Running.IsCompleted).ToArray())
        {
            await done.Running;
            _ = !items.ContainsKey(name) && _attempts.Remove(name);
        }

        List<Task> running = [.. _attempts.Values.Select(one => one.Running).Where(one => !one.IsCompleted)];
        List<Task> resting = [];
        foreach (WorkItem item in items.Values)
        {
            _ = _attempts.TryAdd(item.Name, new Attempt(new FailureLog(context.Log, item.Name)));
            Attempt attempt = _attempts[item.Name];
            if (!attempt.Resting.IsCompleted)
            {
                resting.Add(attempt.Resting);
            }
            else if (running.Count < MaxRunning && !running.Contains(attempt.Running))
            {
                running.Add(attempt.Running = TryAsync(item, attempt, ending));
            }
        }

        return [.. running, .. resting];
    }

    private async Task TryAsync(WorkItem item, Attempt attempt, CancellationToken ending)
    {
        TimeSpan pause = item.Rest;
        try
        {
            await Task.Run(() => item.RunAsync(ending), ending);
            attempt.Failures = 0;
            attempt.Log.Clear();
        }
        catch (Exception failure) when (CsiErrors.StatusOf(failure) is { Detail: var problem })
        {
            pause = TimeSpan.FromSeconds(
                Math.Min(LongestPauseSeconds, 0.25 * Math.Pow(2, attempt.Failures++)));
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
        public Task Running { get; set; } = Task.CompletedTask;

        public Task Resting { get; set; } = Task.CompletedTask;

        public int Failures { get; set; }

        public FailureLog Log => log;
    }
}
