namespace Ublk.Frontend.Targets;

/// <summary>
/// Lets work pass at a rate. It keeps the time up to which the work so far has been paid for, so it needs no
/// ticks. Work may go into debt, or a request larger than the burst would never pass.
/// </summary>
internal struct TokenBucket
{
    // Makes up for late timers. Over ten seconds it lets one percent more pass.
    private const double LeastBurstNs = 100e6;

    private double _nsPerUnit;
    private double _burstNs;
    private double _paidUntilNs;

    /// <summary>When the next work may pass.</summary>
    public readonly long FreeAtNs => (long)_paidUntilNs;

    /// <summary>Changes the rate. Debts are forgiven, and a bucket that had no rate begins full.</summary>
    /// <param name="perSecond">Units of work; 0 for no limit.</param>
    public void Set(long perSecond, TimeSpan burst, long nowNs)
    {
        _paidUntilNs = _nsPerUnit == 0 ? long.MinValue : Math.Min(_paidUntilNs, nowNs);
        _nsPerUnit = perSecond == 0 ? 0 : 1e9 / perSecond;
        _burstNs = Math.Max(burst.TotalNanoseconds, LeastBurstNs);
    }

    /// <summary>Pays for work that passes; a negative amount gives it back.</summary>
    public void Take(long units, long nowNs) =>
        _paidUntilNs = Math.Max(_paidUntilNs, nowNs - _burstNs) + (units * _nsPerUnit);
}
