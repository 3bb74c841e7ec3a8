using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Targets;

/// <summary>
/// Limits the requests and the bytes that pass to a target in a second. Those beyond wait, in order. A flush
/// never waits, and a discard or a write of zeros counts without its bytes. What passes then shares the loop
/// with other volumes. It does not own the target. Used on the loop's thread, except where noted.
/// </summary>
public sealed class LimitedTarget : IBlockTarget, IBlockExtents, IClientCompletion
{
    private const long RecentNs = 2_000_000_000;

    private readonly SwitchedTarget _target;
    private readonly BulkQueue _bulk;
    private readonly Loop _loop;
    private readonly LoopTimer _timer;
    private readonly Queue<(BlockRequest Request, IBlockCompletion Completion)> _waiting = new();
    private SlotTable<(BlockRequest Request, IBlockCompletion Completion)>? _directReads;
    private TokenBucket _requests;
    private TokenBucket _bytes;
    private long _heldAtNs = long.MinValue / 2;
    private bool _isPassing;
    private bool _isLifted;

    /// <summary>Begins without limits.</summary>
    public LimitedTarget(SwitchedTarget target, Loop loop) =>
        (_target, _bulk, _loop, _timer) = (target, new(target, loop), loop, new LoopTimer(PassDue));

    /// <inheritdoc/>
    public BlockLimits Limits => _target.Limits;

    /// <inheritdoc/>
    public long SizeBytes => _target.SizeBytes;

    /// <summary>Whether it has a limit. Any thread.</summary>
    public bool HasLimit { get; private set; }

    /// <summary>The requests that wait for the limits. Any thread.</summary>
    public int WaitingCount => _waiting.Count;

    /// <summary>Whether a request had to wait in the last two seconds. Any thread.</summary>
    public bool HasHeldBack => _loop.NowNs - Volatile.Read(ref _heldAtNs) < RecentNs;

    /// <summary>Whether the next request would have to wait.</summary>
    internal bool IsInDebt => Math.Max(_requests.FreeAtNs, _bytes.FreeAtNs) > _loop.NowNs;

    /// <summary>Sets the limits, also for the requests that wait; 0 for none.</summary>
    /// <param name="burst">For how long unused limits are saved up.</param>
    public void Set(long requestsPerSecond, long bytesPerSecond, TimeSpan burst)
    {
        _requests.Set(requestsPerSecond, burst, _loop.NowNs);
        _bytes.Set(bytesPerSecond, burst, _loop.NowNs);
        HasLimit = requestsPerSecond > 0 || bytesPerSecond > 0;
        PassDue();
    }

    /// <inheritdoc/>
    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        if (!HasLimit || request.Operation == BlockOperation.Flush)
        {
            _bulk.Submit(request, completion);
            return;
        }

        _waiting.Enqueue((request, completion));
        PassDue();
    }

    /// <inheritdoc/>
    public long RefreshSize() => _target.RefreshSize();

    /// <inheritdoc/>
    public bool IsCached(long offsetBytes, long lengthBytes) => _target.IsCached(offsetBytes, lengthBytes);

    /// <inheritdoc/>
    public BlockExtent ExtentAt(long offsetBytes) => _target.ExtentAt(offsetBytes);

    /// <summary>Passes on all that waits, and all that comes later.</summary>
    public void Dispose()
    {
        Set(0, 0, TimeSpan.Zero);
        _bulk.StartAll();
    }

    /// <summary>While the limits are lifted, requests pass at once, and later ones pay for them.</summary>
    internal void SetLifted(bool isLifted)
    {
        _isLifted = isLifted;
        PassDue();
    }

    /// <summary>Ends the abandoned requests that no writer has seen. Not from within a completion.</summary>
    internal void DropAbandoned()
    {
        _waiting.DropAbandoned();
        _bulk.DropAbandoned();
        _target.DropAbandoned();
    }

    bool IClientCompletion.IsAbandoned(ulong token)
    {
        (BlockRequest read, IBlockCompletion completion) = _directReads![(int)token];
        return completion.HasAbandoned(read.Token);
    }

    // A frontend repeats a read that needs memory, and must not pay for it twice.
    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        (BlockRequest read, IBlockCompletion completion) = _directReads![(int)token];
        _directReads.Return((int)token);
        if (status == BlockStatus.NeedsMemory)
        {
            Take(read, times: -1);
            PassDue();
        }

        completion.OnBlockCompleted(read.Token, status);
    }

    // A completion may come at once, and submit the next request.
    private void PassDue()
    {
        if (_isPassing)
        {
            return;
        }

        _isPassing = true;
        while (_waiting.Count > 0 && (_isLifted || !IsInDebt))
        {
            (BlockRequest request, IBlockCompletion completion) = _waiting.Dequeue();
            Pass(request, completion);
        }

        _isPassing = false;
        if (_waiting.Count == 0)
        {
            _timer.Cancel();
        }
        else
        {
            Volatile.Write(ref _heldAtNs, _loop.NowNs);
            _loop.ScheduleAt(_timer, Math.Max(_requests.FreeAtNs, _bytes.FreeAtNs));
        }
    }

    private void Pass(in BlockRequest request, IBlockCompletion completion)
    {
        Take(request, times: 1);
        if (request is { Operation: BlockOperation.Read, Buffer.IsMemory: false })
        {
            _directReads ??= new(Limits.MaxRequests, "reads of a volume with a limit");
            _directReads.Rent(out int slot) = (request, completion);
            _bulk.Submit(request with { Token = (ulong)slot }, this);
        }
        else
        {
            _bulk.Submit(request, completion);
        }
    }

    private void Take(in BlockRequest request, int times)
    {
        long now = _loop.NowNs;
        _requests.Take(times, now);
        _bytes.Take(times * BulkQueue.PayloadBytesOf(request), now);
    }
}
