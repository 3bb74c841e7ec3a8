namespace Ublk.Replication.State;

/// <summary>
/// Schedules heartbeats. Reads wait for a lease, and the first heartbeat often gets none, because replicas
/// are still connecting or have to record the lease length. So the next few follow sooner. Later ones do not:
/// sending faster whenever there is no lease would keep a congested link congested.
/// </summary>
/// <param name="interval">The normal interval, in ticks.</param>
internal sealed class HeartbeatPace(long interval)
{
    private long _next = long.MinValue;
    private long _nextWithoutLease = long.MinValue;
    private int _halvings = 5;

    /// <summary>When the next one is due, if there is a lease.</summary>
    public long NextAt => _next;

    /// <summary>Whether one is due; it then counts as sent.</summary>
    /// <param name="hasLease">Whether reads may be served.</param>
    public bool TryBeat(bool hasLease, long now)
    {
        if (now < (hasLease ? _next : _nextWithoutLease))
        {
            return false;
        }

        _halvings = hasLease ? 0 : Math.Max(0, _halvings - 1);
        _next = now + interval;
        _nextWithoutLease = now + (interval >> _halvings);
        return true;
    }
}
