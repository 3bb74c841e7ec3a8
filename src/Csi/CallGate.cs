using Grpc.Core;

namespace Ublk.Csi;

/// <summary>Admits one call at a time for each volume or snapshot. The caller of another retries.</summary>
internal sealed class CallGate
{
    private readonly Lock _lock = new();
    private readonly HashSet<string> _busy = [];
    private (string Name, Task Running) _background = ("", Task.CompletedTask);

    public async Task<T> RunAsync<T>(string name, Func<Task<T>> call)
    {
        Task before = Task.CompletedTask;
        lock (_lock)
        {
            if (!_busy.Add(name))
            {
                throw CsiErrors.Fail(StatusCode.Aborted, $"an earlier call for {name} has not ended yet");
            }

            if (_background.Name == name)
            {
                before = _background.Running;
            }
        }

        try
        {
            await before.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            return await call();
        }
        finally
        {
            lock (_lock)
            {
                _ = _busy.Remove(name);
            }
        }
    }

    /// <summary>
    /// Runs a short piece of background work, for which a call waits instead of failing. One at a time.
    /// </summary>
    /// <returns>The result of the work; false if a call is under way, so that the work was not run.</returns>
    public Task<bool> RunIfIdleAsync(string name, Func<Task<bool>> work)
    {
        lock (_lock)
        {
            Task<bool> running = _busy.Contains(name) ? Task.FromResult(false) : Task.Run(work);
            _background = (name, running);
            return running;
        }
    }
}
