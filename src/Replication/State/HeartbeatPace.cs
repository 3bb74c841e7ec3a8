namespace Ublk.Replication.State;

/// <summary>
/// When heartbeats are sent. Reads wait for a lease, and the first heartbeat often brings none: replicas are
/// still connecting, or have to record its length. So the next few follow sooner. Only those: to ask faster
/// whenever there is no lease keeps a congested link congested.
/// </summary>
/// <param name="interval">The usual time between two, in ticks.</param>
internal sealed class HeartbeatPace(long interval)
{
    private long _next = long.MinValue;
    private long _nextWithoutLease = long.MinValue;
    private int _halvings = 5;

    /// <summary>Whether one is due; it then counts as sent.</summary>
    /// <param name="hasLease">Whether reads may be served.</param>
    /// <param name="now">The clock.</param>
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
