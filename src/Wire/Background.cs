namespace Ublk.Wire;

/// <summary>
/// The one way to run a task that its caller does not await, or awaits only at a stop. Its failure is
/// reported at once. Any thread.
/// </summary>
public static class Background
{
    /// <summary>
    /// Gets a sentence on each problem of background work, with the exception if that is a defect. It is
    /// called on any thread, and must not throw. By default it writes to standard error.
    /// </summary>
    public static Action<string, Exception?> Report { get; set; } = static (problem, defect) =>
        Console.Error.WriteLine(defect is null ? problem : $"{problem}: {defect}");

    /// <summary>Lets a task run on by itself.</summary>
    /// <inheritdoc cref="WatchAsync(string, Task, CancellationToken)" path="/param"/>
    public static void Start(string name, Task task, CancellationToken ending = default) =>
        _ = WatchAsync(name, task, ending);

    /// <summary>Lets a task run on, and returns one that completes with it and never fails.</summary>
    /// <param name="name">What the task does, as it follows "the" in a sentence.</param>
    /// <param name="task">The running task.</param>
    /// <param name="ending">
    /// After this token is cancelled, no failure counts. Without a token, a cancellation and the use of a
    /// disposed object count as the stop of the task's owner.
    /// </param>
    public static Task WatchAsync(string name, Task task, CancellationToken ending = default) =>
        WatchAsync(task, failure => Report($"the {name} failed unexpectedly", failure), ending);

    /// <summary>The same for a task whose failure needs more than a report.</summary>
    public static async Task WatchAsync(Task task, Action<Exception> onFailure, CancellationToken ending)
    {
        try
        {
            await task;
        }
        catch (Exception failure)
        {
            bool isStop = ending.CanBeCanceled
                ? ending.IsCancellationRequested
                : failure is OperationCanceledException or ObjectDisposedException;
            if (!isStop)
            {
                onFailure(failure);
            }
        }
    }
}
