using System.Net.Sockets;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;
using Ublk.Wire.Transport;

namespace Ublk.Frontend.VhostUser;

/// <summary>
/// Serves a target as vhost-user-blk to one front-end at a time, such as QEMU. Messages are received on the
/// thread pool; all else happens on the target's loop. Any thread.
/// </summary>
public sealed class VhostUserServer : IAsyncDisposable
{
    /// <summary>The most requests in flight at the target.</summary>
    public const int TargetRequests = VirtioBlkDevice.MaxRequests;

    // A front-end that reconnects may arrive before its old connection is seen to have ended.
    private static readonly TimeSpan s_endLimit = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_tick = TimeSpan.FromMilliseconds(250);

    private readonly CancellationTokenSource _ending = new();
    private readonly Socket _listener;
    private readonly Loop _loop;
    private readonly VhostUserExport _export;
    private readonly TimeProvider _time;
    private readonly LoopTimer _timer;
    private readonly Task _accepting;
    private volatile Task _serving = Task.CompletedTask;
    private volatile Task _closing = Task.CompletedTask;

    // On the loop's thread.
    private VhostUserSession? _session;
    private int _closingCount;
    private bool _isLeaving;

    /// <summary>Begins to serve.</summary>
    /// <param name="listener">A unix socket that listens; owned from now on.</param>
    public VhostUserServer(Socket listener, Loop loop, VhostUserExport export, TimeProvider time)
    {
        (_listener, _loop, _export, _time, _timer) = (listener, loop, export, time, new LoopTimer(Tick));
        _accepting = Background.WatchAsync("vhost-user listener", AcceptAsync(_ending.Token), _ending.Token);
    }

    /// <summary>Whether a front-end is connected, or has left requests in flight.</summary>
    public bool IsInUse => IsConnected || !_closing.IsCompleted;

    /// <summary>Whether a front-end is connected.</summary>
    public bool IsConnected => !_serving.IsCompleted;

    /// <summary>Whether the connected guest comes from another attachment, and gets only errors.</summary>
    public bool HasOutdatedGuest => Volatile.Read(ref _session)?.Device.IsOutdated == true;

    /// <summary>From now on, new and failed requests are left to the next daemon.</summary>
    public Task BeginLeaveAsync() => _loop.InvokeAsync(() =>
    {
        _isLeaving = true;
        _session?.Device.IsLeaving = true;
    });

    /// <summary>Waits for the requests in flight, and closes the sockets.</summary>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync().ConfigureAwait(false);
        await _accepting.ConfigureAwait(false);
        _listener.Dispose();
        await _serving.ConfigureAwait(false);
        await _closing.ConfigureAwait(false);
        _ending.Dispose();
    }

    private async Task AcceptAsync(CancellationToken ended)
    {
        string name = $"vhost-user socket {_listener.LocalEndPoint}";
        while (true)
        {
            Socket socket =
                await AcceptLoop.NextAsync(name, _listener.AcceptAsync, _time, ended).ConfigureAwait(false);
            if (await RefusalAsync(ended).ConfigureAwait(false) is { } why)
            {
                socket.Dispose();
                _export.Warn($"a vhost-user client was refused, because {why}");
            }
            else
            {
                _serving = Background.WatchAsync("vhost-user session", ServeAsync(socket, ended), ended);
            }
        }
    }

    private Task<string?> RefusalAsync(CancellationToken ended) => Polling.AskAsync(
        () => Task.FromResult(RefusalNow()), why => why is not null && !ended.IsCancellationRequested,
        s_pause, s_endLimit, _time, CancellationToken.None);

    private string? RefusalNow()
    {
        if (IsConnected)
        {
            return "another one is connected";
        }

        return _export.IsQuiet() ? null : "the previous daemon still waits for a disk";
    }

    private async Task ServeAsync(Socket socket, CancellationToken ended)
    {
        VhostUserSession? session = null;
        try
        {
            session = await _loop.InvokeAsync(Open).ConfigureAwait(false);
            while (await VhostUserMessage.ReceiveAsync(socket, ended).ConfigureAwait(false) is { } message &&
                await HandleAsync(socket, session, message).ConfigureAwait(false))
            {
            }
        }
        catch (Exception failure) when (failure is IOException or LoopFullException)
        {
            _export.Warn($"its vhost-user client was disconnected: {failure.Message}");
        }
        catch (Exception end) when (end is OperationCanceledException or SocketException)
        {
        }
        finally
        {
            if (session is not null)
            {
                await EndAsync(session, answers: ended.IsCancellationRequested).ConfigureAwait(false);
            }

            socket.Dispose();
        }
    }

    private async Task EndAsync(VhostUserSession session, bool answers)
    {
        Task idle = await _loop.InvokeAsync(() =>
        {
            _timer.Cancel();
            _session = null;
            _closingCount++;
            return answers ? session.Device.CloseAsync() : session.Device.AbandonAsync();
        }).ConfigureAwait(false);
        if (answers)
        {
            await CloseAsync(session, idle).ConfigureAwait(false);
            return;
        }

        // Without a quorum, the requests that the writer has may take for ever.
        session.Device.Memory.Vacate();
        _closing = Task.WhenAll(_closing, CloseAsync(session, idle));
    }

    // The guest's addresses stay reserved while the kernel may write to them.
    private async Task CloseAsync(VhostUserSession session, Task idle)
    {
        await idle.ConfigureAwait(false);
        await _loop.InvokeAsync(() =>
        {
            session.Dispose();
            _closingCount--;
            _session?.Device.HasPredecessor = _closingCount > 0;
        }).ConfigureAwait(false);
    }

    // False if the connection is to end.
    private async Task<bool> HandleAsync(Socket socket, VhostUserSession session, VhostUserMessage message)
    {
        using (message)
        {
            Task ready = await _loop.InvokeAsync(() => session.PrepareAsync(message)).ConfigureAwait(false);
            while (!ready.IsCompleted)
            {
                await ready.WaitAsync(s_tick, _time).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
                if (PassedFiles.HasHungUp(socket))
                {
                    return false;
                }
            }

            // A stopped ring would be taken for one without requests that are left to the next daemon.
            (bool isLeaving, VhostUserMessage? reply) = await _loop.InvokeAsync(
                () => (_isLeaving, _isLeaving ? null : session.Handle(message))).ConfigureAwait(false);
            using (reply)
            {
                return !isLeaving && reply?.TrySend(socket.SafeHandle) != false;
            }
        }
    }

    private VhostUserSession Open()
    {
        _session = new VhostUserSession(_loop, _export);
        _session.Device.HasPredecessor = _closingCount > 0;
        Tick();
        return _session;
    }

    private void Tick()
    {
        _session!.Tick();
        _loop.Schedule(_timer, s_tick);
    }
}
