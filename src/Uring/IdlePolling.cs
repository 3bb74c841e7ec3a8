using System.Numerics;

namespace Ublk.Uring;

/// <summary>
/// Decides whether a loop without work polls for a moment before it sleeps. Waking a processor costs tens of
/// microseconds, and a write at depth 1 pays that at each of its hops. Has no clock.
/// </summary>
internal sealed class IdlePolling
{
    /// <summary>The longest poll: about the time between two requests of a client at depth 1.</summary>
    public const long LimitNs = 200_000;

    // Polls only after this many of the last 16 waits were short, so the bursts of an idle node cost nothing.
    private const int ShortWaitsNeeded = 12;

    // A poll yields its processor to whoever can run. A thread that computes keeps it for a whole time slice,
    // which a sleeping loop would have interrupted. So polling then pauses, a hundred times as long.
    private const long DisplacedNs = 1_000_000, PauseFactor = 100, LongestPauseNs = 1_000_000_000;

    private ushort _shortWaits;
    private long _pausedUntil;

    /// <summary>Whether the next wait begins with a poll.</summary>
    public bool IsDue(long now) =>
        BitOperations.PopCount(_shortWaits) >= ShortWaitsNeeded && now >= _pausedUntil;

    /// <summary>Records a wait, with or without a poll.</summary>
    /// <param name="waitedNs">Its length.</param>
    /// <param name="hasCompletion">False if it ended for a timer.</param>
    public void OnWaited(long waitedNs, bool hasCompletion) =>
        _shortWaits = (ushort)(_shortWaits << 1 | (hasCompletion && waitedNs <= LimitNs ? 1 : 0));

    /// <summary>Records how long a yield of the processor took.</summary>
    public void OnYielded(long awayNs, long now)
    {
        if (awayNs > DisplacedNs)
        {
            _pausedUntil = now + Math.Min(awayNs * PauseFactor, LongestPauseNs);
        }
    }
}
