using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>
/// The thread that runs a loop. It lives as long as the loop: a ublk tag belongs to the thread that fetched
/// it, and if that thread ends, its devices hang until recovery. So an unhandled exception is reported to a
/// callback, which must end the process so that recovery can take the devices over.
/// </summary>
public sealed class LoopThread : IDisposable
{
    private readonly Thread _thread;
    private readonly TaskCompletionSource<Loop> _started =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _ended =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Action<Exception> _onFault;
    private volatile bool _isStopping;

    private LoopThread(LoopOptions options, TimeProvider time, Action<Exception> onFault)
    {
        _onFault = onFault;
        _thread = new Thread(() => Run(options, time))
        {
            Name = options.Name,
            IsBackground = true,
        };
    }

    /// <summary>The loop; use it only through <see cref="Loop.Post"/> from other threads.</summary>
    public Loop Loop { get; private set; } = null!;

    /// <summary>Starts a thread and its loop.</summary>
    /// <param name="options">Limits, and the processor to pin the thread to.</param>
    /// <param name="onFault">Called once, on the loop's thread, if the loop cannot continue.</param>
    /// <exception cref="SystemCallException">The loop could not be created.</exception>
    public static async Task<LoopThread> StartAsync(
        LoopOptions options, TimeProvider time, Action<Exception> onFault)
    {
        var thread = new LoopThread(options, time, onFault);
        thread._thread.Start();
        thread.Loop = await thread._started.Task.ConfigureAwait(false);
        return thread;
    }

    /// <summary>Ends the loop after its current round and waits for the thread.</summary>
    public async Task StopAsync()
    {
        _isStopping = true;
        _ = Loop.Post(static () => { });
        await _ended.Task.ConfigureAwait(false);
    }

    /// <summary>Asks the thread to end without waiting for it.</summary>
    public void Dispose()
    {
        _isStopping = true;
        _ = Loop?.Post(static () => { });
    }

    private void Run(LoopOptions options, TimeProvider time)
    {
        try
        {
            if (options.Processor is { } processor)
            {
                ProcessSetup.PinThread(processor);
            }

            using var loop = new Loop(options, time);
            _started.SetResult(loop);
            Serve(loop);
        }
        catch (Exception exception)
        {
            if (!_started.TrySetException(exception))
            {
                _onFault(exception);
            }
        }
        finally
        {
            _ended.SetResult();
        }
    }

    // A fault is told before the loop's disposal fails the calls that wait for it, so that they know why.
    private void Serve(Loop loop)
    {
        try
        {
            while (!_isStopping)
            {
                loop.DrainOrWait();
            }
        }
        catch (Exception exception)
        {
            _onFault(exception);
        }
    }
}
