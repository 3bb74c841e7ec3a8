using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Targets;

/// <summary>
/// Passes a volume's long reads and writes on when its loop allows. Other requests overtake them, except that
/// changes of the same bytes keep their order. Long ones also fill the disk's queue, so few are in flight
/// while the short reads of a neighbour are slow. Used on the loop's thread.
/// </summary>
internal sealed class BulkQueue : IBulkSource, IClientCompletion
{
    // For this long after a neighbour's long transfer, one short read at a time is timed.
    private const long WatchNs = 1_000_000_000;

    // A read is slow if it takes this much more than twice its usual time.
    private const long SlowNs = 1_000_000;

    // After a slow read, the window of long transfers is one round's bytes, and grows by that in each step.
    private const long StepNs = 20_000_000;

    // During the first step, the neighbour has the disk for as long as a full window has had it, up to this.
    private const long MaxRestNs = 10_000_000;

    private readonly SwitchedTarget _target;
    private readonly Loop _loop;
    private readonly LoopTimer _endOfRest, _endOfStep;

    // At most the target's MaxRequests.
    private readonly Queue<(BlockRequest Request, IBlockCompletion Completion)> _waiting = new();
    private SlotTable<(IBlockCompletion Completion, ulong Token, long LengthBytes, long BeganAtNs)>? _watched;
    private long _inFlightBytes;
    private long _usualNs;
    private bool _isTiming;
    private bool _isInLine;

    public BulkQueue(SwitchedTarget target, Loop loop) =>
        (_target, _loop, _endOfRest, _endOfStep) = (target, loop, new(LineUpIfDue), new(LineUp));

    private long StepsSinceSlowRead => _loop.Bulk.SlowReads.NsSinceOther(this, _loop.RoundNs) / StepNs;

    private bool IsWindowFull => _inFlightBytes / BulkScheduler.RoundBytes > StepsSinceSlowRead;

    public static long PayloadBytesOf(in BlockRequest request) =>
        request.Operation is BlockOperation.Read or BlockOperation.Write ? request.LengthBytes : 0;

    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        if (PayloadBytesOf(request) > BulkScheduler.ShortBytes || FollowsChange(request))
        {
            _waiting.Enqueue((request, completion));
            LineUpIfDue();
            return;
        }

        _loop.Bulk.ShortRequests.Record(this, _loop.RoundNs);
        if (request.Operation == BlockOperation.Read && !_isTiming &&
            _loop.Bulk.LongTransfers.NsSinceOther(this, _loop.RoundNs) < WatchNs)
        {
            _isTiming = true;
            Watch(request, completion);
        }
        else
        {
            _target.Submit(request, completion);
        }
    }

    public void DropAbandoned() => _waiting.DropAbandoned();

    public void StartAll()
    {
        while (_waiting.TryDequeue(out var next))
        {
            Start(next.Request, next.Completion);
        }
    }

    long IBulkSource.StartNext()
    {
        if (_waiting.TryDequeue(out var next))
        {
            Start(next.Request, next.Completion);
        }

        _isInLine = false;
        LineUpIfDue();
        return PayloadBytesOf(next.Request);
    }

    bool IClientCompletion.IsAbandoned(ulong token) =>
        _watched![(int)token].Completion.HasAbandoned(_watched[(int)token].Token);

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        var request = _watched![(int)token];
        _watched.Return((int)token);
        long tookNs = _loop.RoundNs - request.BeganAtNs;
        if (request.LengthBytes > BulkScheduler.ShortBytes)
        {
            if (StepsSinceSlowRead == 0 && IsWindowFull && status == BlockStatus.Ok)
            {
                _loop.ScheduleAt(_endOfRest, _loop.RoundNs + Math.Min(tookNs, MaxRestNs));
            }

            _inFlightBytes -= request.LengthBytes;
        }
        else
        {
            // A read that needs memory is refused at once, which tells nothing about the disk.
            if (status == BlockStatus.Ok)
            {
                OnTimed(tookNs);
            }

            _isTiming = false;
        }

        request.Completion.OnBlockCompleted(request.Token, status);
        LineUpIfDue();
    }

    // Reads that stay slow while the neighbours hold back are slow by themselves, and become the usual.
    private void OnTimed(long tookNs)
    {
        if (tookNs > 2 * _usualNs + SlowNs)
        {
            _loop.Bulk.SlowReads.Record(this, _loop.RoundNs);
            _usualNs += (_usualNs + SlowNs) / 64;
        }
        else if (tookNs < _usualNs)
        {
            _usualNs -= _usualNs / 16;
        }
    }

    private void Start(in BlockRequest request, IBlockCompletion completion)
    {
        if (PayloadBytesOf(request) > BulkScheduler.ShortBytes)
        {
            _loop.Bulk.LongTransfers.Record(this, _loop.RoundNs);
            _inFlightBytes += request.LengthBytes;
            Watch(request, completion);
        }
        else
        {
            _target.Submit(request, completion);
        }
    }

    private void Watch(in BlockRequest request, IBlockCompletion completion)
    {
        _watched ??= new(_target.Limits.MaxRequests, "watched requests of a volume");
        _watched.Rent(out int slot) = (completion, request.Token, request.LengthBytes, _loop.RoundNs);
        _target.Submit(request with { Token = (ulong)slot }, this);
    }

    private void LineUpIfDue()
    {
        if (_isInLine || _waiting.Count == 0)
        {
            return;
        }

        if (!IsWindowFull && !_endOfRest.IsScheduled)
        {
            LineUp();
        }
        else if (!_endOfStep.IsScheduled)
        {
            // Reads that hang on a disk must not stop the requests that other replicas would answer.
            _loop.ScheduleAt(_endOfStep, _loop.RoundNs + StepNs);
        }
    }

    private void LineUp()
    {
        _endOfStep.Cancel();
        _isInLine = true;
        _loop.Bulk.Enqueue(this);
    }

    // A waiting write may be of a client that has reconnected since. It must not undo what comes later.
    private bool FollowsChange(in BlockRequest request)
    {
        if (_waiting.Count == 0 || request.Operation is BlockOperation.Read or BlockOperation.Flush)
        {
            return false;
        }

        foreach ((BlockRequest earlier, _) in _waiting)
        {
            if (earlier.Operation != BlockOperation.Read &&
                earlier.OffsetBytes < request.OffsetBytes + request.LengthBytes &&
                request.OffsetBytes < earlier.OffsetBytes + earlier.LengthBytes)
            {
                return true;
            }
        }

        return false;
    }
}
