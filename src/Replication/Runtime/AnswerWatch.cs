namespace Ublk.Replication.Runtime;

/// <summary>
/// Notices a replica that has stopped granting leases although its connection is open, as when its daemon
/// hangs. An idle volume sends nothing else that could time out.
/// </summary>
internal struct AnswerWatch
{
    /// <summary>Ten heartbeats, which is more than a busy host misses.</summary>
    public const int LimitSeconds = 5;

    private const long SecondNs = 1_000_000_000;

    private long _grantedUntil;
    private long _notedAt;
    private long _silentNs;

    public readonly bool IsSilent => _silentNs >= LimitSeconds * SecondNs;

    /// <param name="grantedUntil">The end of its last grant; null while none is expected.</param>
    public void Note(long? grantedUntil, long now)
    {
        // The time in which the writer itself stood still says nothing about the replica.
        _silentNs = grantedUntil == _grantedUntil ? _silentNs + Math.Min(now - _notedAt, SecondNs) : 0;
        _grantedUntil = grantedUntil ?? 0;
        _notedAt = now;
    }
}
