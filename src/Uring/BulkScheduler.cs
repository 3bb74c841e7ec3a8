namespace Ublk.Uring;

/// <summary>The long transfers of one volume that wait for a <see cref="BulkScheduler"/>.</summary>
public interface IBulkSource
{
    /// <summary>Starts the next transfer, if there is one, and returns its bytes.</summary>
    long StartNext();
}

/// <summary>When something last happened to the volumes of a loop.</summary>
public sealed class LatestEvent
{
    private IBulkSource? _source;
    private long? _atNs, _otherAtNs;

    /// <summary>Takes note that it has happened to a volume.</summary>
    public void Record(IBulkSource source, long nowNs)
    {
        if (source != _source)
        {
            (_source, _otherAtNs) = (source, _atNs);
        }

        _atNs = nowNs;
    }

    /// <summary>The time since it last happened to any other volume than this.</summary>
    public long NsSinceOther(IBulkSource? source, long nowNs) =>
        (nowNs - (source == _source ? _otherAtNs : _atNs)) ?? long.MaxValue;
}

/// <summary>
/// Shares a loop between its volumes. A transfer costs the loop's thread time for each byte, so the long ones
/// of all volumes start in rotation, a few in each round. Used on the loop's thread.
/// </summary>
public sealed class BulkScheduler
{
    /// <summary>Up to this length, a request costs more than its bytes, and does not wait.</summary>
    public const int ShortBytes = 16 << 10;

    /// <summary>A round that has started this much starts no further long transfer.</summary>
    public const int RoundBytes = 1 << 20;

    // A volume is expected to need the loop for this long after a short request. Also the longest rest.
    private const long ActiveNs = 2_000_000;

    private readonly Loop _loop;
    private readonly LoopTimer _endOfRound, _endOfRest;
    private readonly Queue<IBulkSource> _waiting = new();
    private IBulkSource? _lastLong;
    private long _round = -1, _beganAtNs, _startedBytes;
    private bool _isBusy;

    internal BulkScheduler(Loop loop) =>
        (_loop, _endOfRound, _endOfRest) = (loop, new LoopTimer(EndRound), new LoopTimer(StartWaiting));

    /// <summary>The starts of short requests.</summary>
    public LatestEvent ShortRequests { get; } = new();

    /// <summary>The starts of long transfers.</summary>
    public LatestEvent LongTransfers { get; } = new();

    /// <summary>The ends of short reads that were slow beside the long transfers of another volume.</summary>
    public LatestEvent SlowReads { get; } = new();

    /// <summary>Asks for one call of <see cref="IBulkSource.StartNext"/>, which may come at once.</summary>
    public void Enqueue(IBulkSource source)
    {
        _waiting.Enqueue(source);
        if (!_isBusy)
        {
            StartWaiting();
        }
    }

    private void StartWaiting()
    {
        if (_round != _loop.RoundCount)
        {
            (_round, _beganAtNs, _startedBytes) = (_loop.RoundCount, _loop.NowNs, 0);
        }

        _isBusy = true;
        while (_startedBytes < RoundBytes && _waiting.TryDequeue(out _lastLong))
        {
            _startedBytes += _lastLong.StartNext();
        }

        _isBusy = _startedBytes >= RoundBytes;
        if (_isBusy)
        {
            _loop.Schedule(_endOfRound, TimeSpan.Zero);
        }
    }

    // A neighbour's request takes three rounds or more. The rest keeps them short, for half of the time.
    private void EndRound()
    {
        if (_round == _loop.RoundCount)
        {
            _loop.Schedule(_endOfRound, TimeSpan.Zero); // The kernel has not done its part yet.
        }
        else if (ShortRequests.NsSinceOther(_lastLong, _beganAtNs) < ActiveNs)
        {
            long now = _loop.NowNs;
            _loop.ScheduleAt(_endOfRest, now + Math.Min(now - _beganAtNs, ActiveNs));
        }
        else
        {
            StartWaiting();
        }
    }
}
