namespace Ublk.Common;

/// <summary>
/// Runs work items one at a time, in order of arrival. Items with different keys do not wait for each other.
/// Any thread.
/// </summary>
internal sealed class SerialQueue
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Task> _last = new(StringComparer.Ordinal);

    /// <summary>Waits for all work that has arrived so far.</summary>
    public Task DrainAsync()
    {
        lock (_lock)
        {
            return Task.WhenAll(_last.Values);
        }
    }

    /// <summary>Runs work after all earlier work with its key has completed or failed.</summary>
    public async Task<T> RunAsync<T>(string key, Func<Task<T>> work)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task before;
        lock (_lock)
        {
            before = _last.GetValueOrDefault(key, Task.CompletedTask);
            _last[key] = ended.Task;
        }

        await before;
        try
        {
            return await work();
        }
        finally
        {
            lock (_lock)
            {
                if (_last[key] == ended.Task)
                {
                    _ = _last.Remove(key);
                }
            }

            ended.SetResult();
        }
    }

    public Task RunAsync(string key, Func<Task> work) => RunAsync(key, async () =>
    {
        await work();
        return true;
    });

    public Task<T> RunAsync<T>(Func<Task<T>> work) => RunAsync("", work);

    public Task RunAsync(Func<Task> work) => RunAsync("", work);
}
