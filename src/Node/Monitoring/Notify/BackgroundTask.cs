using Ublk.Common;
using Ublk.Node.Hosting;
using Ublk.Wire;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>Work in the background that the daemon's stop cancels, and does not wait long for.</summary>
internal sealed class BackgroundTask : IAsyncDisposable
{
    // Only a disk that hangs takes this long.
    private static readonly TimeSpan s_stopLimit = TimeSpan.FromSeconds(2);

    private readonly CancellationTokenSource _ending = new();
    private readonly TimeProvider _time;
    private readonly Task _running;

    public BackgroundTask(string name, Func<CancellationToken, Task> work, NodeContext context)
    {
        CancellationToken ending = _ending.Token;
        _time = context.Time;

        // Volumes matter more than their monitoring, so its failure is only logged.
        _running = Background.WatchAsync(name, Task.Run(() => work(ending), ending), ending);
    }

    public async ValueTask DisposeAsync()
    {
        await Task.WhenAll(_ending.CancelAsync(), _running).WaitAtMostAsync(s_stopLimit, _time);
        _ending.Dispose();
    }
}
