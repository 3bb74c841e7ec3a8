namespace Ublk.Replication.Primary;

/// <summary>
/// Limits concurrent region copies so that they do not slow the host down. One copy is always allowed, or a
/// replica would never catch up. The baseline is the host's 99th percentile latency with one copy, measured
/// periodically. If the latency is notably higher with more copies, the limit is lowered, and raised again by
/// one later. Has no clock or thread of its own.
/// </summary>
/// <param name="most">Maximum of concurrent copies, 1 or more; used while the host is idle.</param>
internal sealed class CopyPace(int most)
{
    private const long Millisecond = 1_000_000;

    /// <summary>The host is idle after this long without a request.</summary>
    private const long RestNs = 200 * Millisecond;

    /// <summary>
    /// Length of a turn. After each, the effect of the copies on the host's latency is evaluated.
    /// </summary>
    private const long TurnNs = 500 * Millisecond;

    /// <summary>Turns until the limit is raised again, and until the baseline is measured again.</summary>
    private const int TurnsUntilMore = 16, TurnsUntilOne = 16;

    private const double Rare = 0.01, Slower = 1.15;

    private readonly LatencyCounts _besideOne = new();
    private int _regions = 1;
    private int _underWay;
    private long _lastRequest = long.MinValue / 2;
    private long _turnEnds = long.MinValue;
    private int _turn;
    private int _nextMore;
    private long _limit;
    private int _answers;
    private int _slow;

    /// <summary>Whether the host has had no request for a while.</summary>
    /// <param name="requests">Host requests in flight.</param>
    public bool IsHostIdle(int requests, long now) => requests == 0 && now - _lastRequest > RestNs;

    /// <summary>How many region copies may be in flight now.</summary>
    /// <param name="requests">Host requests in flight.</param>
    /// <param name="now">The clock, in nanoseconds.</param>
    public int RegionsAt(int requests, int underWay, long now)
    {
        _underWay = underWay;
        if (IsHostIdle(requests, now))
        {
            return most;
        }

        if (now >= _turnEnds)
        {
            EndTurn();
            _turnEnds = now + TurnNs;
        }

        return _turn % TurnsUntilOne == 0 ? 1 : _regions;
    }

    /// <summary>Notes the start of a host request.</summary>
    /// <param name="now">The clock, in nanoseconds.</param>
    public void OnRequest(long now) => _lastRequest = now;

    /// <summary>A request of the host was answered.</summary>
    /// <param name="latencyNs">How long it took.</param>
    public void OnAnswered(long latencyNs)
    {
        if (_underWay <= 1)
        {
            _besideOne.Add(latencyNs);
        }
        else
        {
            _answers++;
            _slow += latencyNs > _limit ? 1 : 0;
        }
    }

    private void EndTurn()
    {
        const int Few = 20, Many = 2000;
        _turn++;
        if (_slow > 2 + Rare * _answers)
        {
            _regions = Math.Max(1, _regions * 3 / 4);
            _nextMore = _turn + TurnsUntilMore;
        }
        else if (_turn >= _nextMore && _besideOne.Count >= Few)
        {
            _regions = Math.Min(most, _regions + 1);
        }

        if (_besideOne.Count > Many)
        {
            _besideOne.Halve(); // The host's workload changes over time.
        }

        _limit = (long)(Slower * _besideOne.Above(Rare));
        _answers = _slow = 0;
    }
}
