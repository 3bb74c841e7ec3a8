using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Targets;

/// <summary>
/// Lets frontends outlive the target that they serve. While open, it passes each request on; otherwise it
/// holds them for the next target. It owns no target. Used on the loop's thread, except where noted.
/// </summary>
/// <param name="limits">Those of every target that it will be opened to; they may make it read-only.</param>
/// <param name="sizeBytes">The size until it is opened.</param>
public sealed class SwitchedTarget(BlockLimits limits, long sizeBytes) : IBlockTarget, IBlockExtents
{
    // At most Limits.MaxRequests.
    private readonly Queue<(BlockRequest Request, IBlockCompletion Completion)> _held = new();
    private volatile TaskCompletionSource _holding = NewSignal();
    private IBlockTarget? _target;
    private long _sizeBytes = sizeBytes;
    private bool _isFlushed;
    private bool _isEnded;

    /// <inheritdoc/>
    public BlockLimits Limits => limits;

    /// <summary>The size in bytes. Any thread.</summary>
    public long SizeBytes => _target?.SizeBytes ?? Volatile.Read(ref _sizeBytes);

    /// <summary>Completes once a request is held; replaced when none is held any more. Any thread.</summary>
    public Task Holding => _holding.Task;

    /// <inheritdoc/>
    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        if (limits.IsReadOnly && request.Operation is not (BlockOperation.Read or BlockOperation.Flush))
        {
            completion.OnBlockCompleted(request.Token, BlockStatus.ReadOnly);
        }
        else if (_target is { } target)
        {
            target.Submit(request, completion);
        }
        else if (_isEnded || (_isFlushed && request.Operation == BlockOperation.Flush))
        {
            completion.OnBlockCompleted(request.Token, _isEnded ? BlockStatus.Gone : BlockStatus.Ok);
        }
        else
        {
            _held.Enqueue((request, completion));
            _ = _holding.TrySetResult();
        }
    }

    /// <inheritdoc/>
    public long RefreshSize() => _target?.RefreshSize() ?? SizeBytes;

    /// <inheritdoc/>
    public bool IsCached(long offsetBytes, long lengthBytes) =>
        _target?.IsCached(offsetBytes, lengthBytes) == true;

    /// <inheritdoc/>
    public BlockExtent ExtentAt(long offsetBytes) => (_target as IBlockExtents)?.ExtentAt(offsetBytes) ??
        new BlockExtent(SizeBytes - offsetBytes, IsHole: false);

    /// <summary>Passes the held requests to a target, and all later ones. Ignored after the end.</summary>
    /// <param name="target">The target; at least as large as this one.</param>
    public void Open(IBlockTarget target)
    {
        if (!_isEnded)
        {
            _target = target;
            Resubmit();
        }
    }

    /// <summary>Holds new requests. Those in flight complete at their target.</summary>
    public void Hold()
    {
        Grow(SizeBytes);
        (_target, _isFlushed) = (null, false);
    }

    /// <summary>
    /// Like <see cref="Hold"/>, once every write that has passed is durable: a flush then needs no target.
    /// </summary>
    public void HoldFlushed()
    {
        Hold();
        _isFlushed = true;
        Resubmit();
    }

    /// <summary>Takes note that the next target will be at least this large.</summary>
    public void Grow(long sizeBytes) => Volatile.Write(ref _sizeBytes, Math.Max(_sizeBytes, sizeBytes));

    /// <summary>Fails the held requests, and all later ones, with <see cref="BlockStatus.Gone"/>.</summary>
    public void Dispose()
    {
        Hold();
        _isEnded = true;
        Resubmit();
    }

    internal void DropAbandoned()
    {
        _held.DropAbandoned();
        if (_held.Count == 0 && Holding.IsCompleted)
        {
            _holding = NewSignal();
        }
    }

    private static TaskCompletionSource NewSignal() =>
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private void Resubmit()
    {
        if (_held.Count == 0)
        {
            return;
        }

        _holding = NewSignal();
        for (int left = _held.Count; left > 0; left--)
        {
            (BlockRequest request, IBlockCompletion completion) = _held.Dequeue();
            Submit(request, completion);
        }
    }
}
