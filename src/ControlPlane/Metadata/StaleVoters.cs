namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Compares the revisions with which the voters answer heartbeats. One whose disk hangs still answers, and
/// may still name a leader, but whoever follows it gets no news. Any thread.
/// </summary>
internal sealed class StaleVoters(TimeProvider time)
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private long _periodBeganAt;

    // The highest revisions of this period, of the last, and of the one before.
    private (ulong Current, ulong Last, ulong Due) _highest;

    /// <summary>Whether a voter lacks what another has had for a whole period.</summary>
    public bool IsStale(ulong revision)
    {
        lock (_lock)
        {
            if (time.GetElapsedTime(_periodBeganAt) >= s_period)
            {
                (_periodBeganAt, _highest) = (time.GetTimestamp(), (0, _highest.Current, _highest.Last));
            }

            _highest.Current = Math.Max(_highest.Current, revision);
            return revision < _highest.Due;
        }
    }
}
