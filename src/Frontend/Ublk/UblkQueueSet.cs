using Ublk.Uring;

namespace Ublk.Frontend.Ublk;

/// <summary>How a device's service ended.</summary>
public enum UblkEnd
{
    /// <summary>The block device is gone: stopped here or from outside.</summary>
    Stopped,
    /// <summary>The device waits for its next server.</summary>
    Quiesced,
    /// <summary>
    /// The driver permanently refused a command; the process should exit so that recovery works.
    /// </summary>
    Faulted,
}

/// <summary>
/// Spreads the queues of one device over its loops, drains and detaches them. The asynchronous methods use
/// the loops' mailboxes, and may be called from any other thread.
/// </summary>
internal sealed class UblkQueueSet(
    IReadOnlyList<UblkServingLoop> serving, IReadOnlyList<Loop> fetching, UblkCounters counters,
    TimeProvider time) : IUblkQueueOwner
{
    // The serving loops come first, so that what they send is in the fetch loops' mailboxes in time.
    private readonly List<UblkLoopQueues> _loops = [];
    private readonly TaskCompletionSource<UblkEnd> _ended =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly TaskCompletionSource _drained =
        new(TaskCreationOptions.RunContinuationsAsynchronously);
    private string? _fault;
    private int _runningCount;
    private bool _hasLeft;
    private volatile bool _isQuiescing;

    /// <summary>Completes when the last tag has ended, and gives the reason.</summary>
    public Task<UblkEnd> Ended => _ended.Task;

    /// <summary>Why the device faulted; null otherwise.</summary>
    public string? Fault => Volatile.Read(ref _fault);

    /// <summary>Whether the tags were offered to the driver.</summary>
    public bool HasFetched { get; private set; }

    /// <summary>The end of all tags will mean that the device waits for its next server.</summary>
    public bool IsQuiescing
    {
        set => _isQuiescing = value;
    }

    /// <summary>Attaches the queues to the loops and offers all their tags to the driver.</summary>
    public async Task FetchAsync(IUblkCharDevice device, UblkDeviceInfo info, UblkQueueOptions options)
    {
        UblkQueueShare[] shares = UblkQueueShare.Plan(info, Math.Max(serving.Count, fetching.Count));
        int servingCount = Math.Min(serving.Count, shares.Length);
        int fetchCount = Math.Min(fetching.Count, shares.Length);
        for (int i = 0; i < servingCount + fetchCount; i++)
        {
            _loops.Add(new UblkLoopQueues(i < servingCount ? serving[i].Loop : fetching[i - servingCount]));
        }

        // No tag is fetched before all have their room, because a fetch cannot be taken back.
        for (int i = 0; i < shares.Length; i++)
        {
            UblkLoopQueues? fetcher = fetchCount == 0 ? null : _loops[servingCount + i % fetchCount];
            await AttachAsync(device, shares[i], options, i % servingCount, fetcher).ConfigureAwait(false);
        }

        _runningCount = shares.Length;
        HasFetched = true;
        await OnEachLoopAsync(queues => queues.Start(options.RequestTimeout)).ConfigureAwait(false);
    }

    /// <summary>From now on, requests that fail are left to the next server.</summary>
    public Task LeaveFailuresAsync() =>
        OnEachLoopAsync(static queues => queues.Queues.ForEach(static queue => queue.IsLeaving = true));

    /// <summary>Requests in flight. At 0, the kernel has the commits of all that were answered.</summary>
    public async Task<int> InFlightAsync()
    {
        // A request that a fetch loop has received counts only when it has reached its serving loop.
        await OnEachLoopAsync(static _ => { }).ConfigureAwait(false);
        int count = 0;
        await OnEachLoopAsync(queues => count += queues.InFlightCount).ConfigureAwait(false);
        // A loop submits its commands when its next round begins.
        await OnEachLoopAsync(static _ => { }).ConfigureAwait(false);
        return count;
    }

    /// <summary>Reports that no request is in flight, although the driver may still hold tags.</summary>
    public void EndQuiesced() => _ended.TrySetResult(UblkEnd.Quiesced);

    /// <summary>Waits until the driver gave back every tag that was offered.</summary>
    /// <param name="limit">Longest wait.</param>
    /// <returns>False on timeout.</returns>
    public async Task<bool> DrainAsync(TimeSpan limit)
    {
        if (!HasFetched)
        {
            return true;
        }

        try
        {
            await _drained.Task.WaitAsync(limit, time).ConfigureAwait(false);
            return true;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    /// <summary>Detaches the queues from the loops and unmaps their descriptors.</summary>
    public Task LeaveAsync()
    {
        if (_hasLeft)
        {
            return Task.CompletedTask;
        }

        return OnEachLoopAsync(static queues => queues.Leave());
    }

    /// <summary>Frees what the kernel might have used until the device was closed.</summary>
    public async Task CloseAsync()
    {
        if (!_hasLeft)
        {
            await OnEachLoopAsync(static queues => queues.Queues.ForEach(static queue => queue.Close()))
                .ConfigureAwait(false);
            _hasLeft = true;
        }
    }

    /// <inheritdoc/>
    void IUblkQueueOwner.OnQueueEnded()
    {
        if (Interlocked.Decrement(ref _runningCount) == 0)
        {
            _drained.TrySetResult();
            _ended.TrySetResult(_isQuiescing ? UblkEnd.Quiesced : UblkEnd.Stopped);
        }
    }

    /// <inheritdoc/>
    void IUblkQueueOwner.OnQueueFault(string message)
    {
        _ = Interlocked.CompareExchange(ref _fault, message, null);
        _ended.TrySetResult(UblkEnd.Faulted);
    }

    private async Task AttachAsync(
        IUblkCharDevice device, UblkQueueShare share, UblkQueueOptions whole, int index,
        UblkLoopQueues? fetcher)
    {
        IUblkQueueDriver Open(Loop loop) => share.Of(device.OpenQueue(loop, share.Queue, whole.Depth));
        IUblkQueueDriver? remote = fetcher is null ? null : await fetcher.Loop
            .InvokeAsync(() => fetcher.Attach(() => Open(fetcher.Loop))).ConfigureAwait(false);
        (Loop loop, var target, PayloadPool pool) = serving[index];
        await loop.InvokeAsync(() =>
        {
            // A request's pages are removed beside its commit.
            int removals = whole.DataPath == UblkDataPath.ExplicitBuffers ? share.TagCount : 0;
            IUblkQueueDriver driver = _loops[index].Attach(() => remote is null ? Open(loop)
                : new UblkRelay(share.TagCount, loop, Open(loop), fetcher!.Loop, remote), removals);
            _loops[index].Queues.Add(new UblkQueue(whole with { Depth = share.TagCount }, driver, target,
                pool, loop.Buffers, counters.OfLoop(index), this, time));
        }).ConfigureAwait(false);
    }

    private async Task OnEachLoopAsync(Action<UblkLoopQueues> action)
    {
        foreach (UblkLoopQueues queues in _loops)
        {
            await queues.Loop.InvokeAsync(() => action(queues)).ConfigureAwait(false);
        }
    }
}
