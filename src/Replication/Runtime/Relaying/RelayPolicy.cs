using Ublk.Wire;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>
/// Decides when a <see cref="WriteRelay"/> may start, and when it ends because it gains too little. No
/// clocks, threads or I/O; times are in nanoseconds.
/// </summary>
internal sealed class RelayPolicy
{
    // The gain is judged once in this time, from the first payload that was saved.
    private const long PeriodNs = 1_000_000_000;

    // That first payload may take this long, because it waits behind earlier writes.
    private const long StartLimitNs = 4_000_000_000;

    // The relay is given up if the target falls this far behind its peer, at its former rate. After half a
    // second it would leave the stream.
    private const double MaxLagSeconds = 0.14;
    private const long LeastLagBytes = 3 << 20, MaxLagBytes = 8 << 20;

    // The relay is also given up if nothing moves for as long as these bytes took without it.
    private const double PatienceBytes = 4 << 20;
    private const long LeastPatienceNs = 50_000_000;

    private static readonly Backoff s_backoff = new(TimeSpan.FromSeconds(1), TimeSpan.FromMinutes(1));

    private long _bytesPerSecond;
    private long _progressAt;
    private long _startedAt;
    private (long At, long SavedBytes)? _period;
    private long _nextStartAt = long.MinValue;
    private int _failures;

    /// <summary>The payload that the writer has not had to send so far.</summary>
    public long SavedBytes { get; private set; }

    /// <summary>
    /// Whether the writer's link is the limit of two full links. If one is much slower, the limit is that
    /// peer's, and the host must not wait for it.
    /// </summary>
    public static bool AreAlike(long oneRate, long otherRate) =>
        oneRate <= 2 * otherRate && otherRate <= 2 * oneRate;

    public bool MayStart(long now) => now >= _nextStartAt;

    /// <param name="bytesPerSecond">The rate of each link without the relay.</param>
    public void OnStart(long bytesPerSecond, long now) =>
        (_bytesPerSecond, _startedAt, _period) = (Math.Max(1, bytesPerSecond), now, null);

    public void OnProgress(long now) => _progressAt = now;

    public void OnSaved(int bytes, long now)
    {
        _period ??= (now, SavedBytes);
        SavedBytes += bytes;
    }

    /// <summary>Judges the relay at a tick.</summary>
    /// <param name="isAwaiting">Whether the target waits for a payload; if not, the host writes less.</param>
    public bool IsWorthwhile(bool isAwaiting, long now)
    {
        bool isStuck = isAwaiting &&
            now - _progressAt > Math.Max(LeastPatienceNs, PatienceBytes / _bytesPerSecond * 1e9);
        if (!isStuck && now < (_period?.At + PeriodNs ?? _startedAt + StartLimitNs))
        {
            return true;
        }

        double rate = (SavedBytes - _period?.SavedBytes) * 1e9 / (now - _period?.At) ?? 0;
        if (!isStuck && rate >= 0.75 * _bytesPerSecond)
        {
            (_period, _failures) = ((now, SavedBytes), 0);
            return true;
        }

        _failures += isAwaiting ? 1 : 0;
        return false;
    }

    /// <summary>Judges the relay by the bytes that the peer has applied and the target still lacks.</summary>
    public bool ToleratesLag(long lagBytes)
    {
        bool isNear = lagBytes <= Math.Clamp(MaxLagSeconds * _bytesPerSecond, LeastLagBytes, MaxLagBytes);
        _failures += isNear ? 0 : 1;
        return isNear;
    }

    public void OnEnd(long now) => _nextStartAt = now + (long)s_backoff.After(_failures).TotalNanoseconds;
}
