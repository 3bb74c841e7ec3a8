using System.Security.Cryptography.X509Certificates;
using Ublk.Wire;

namespace Ublk.ControlPlane.Identity;

/// <summary>The validity period of a certificate.</summary>
/// <param name="BeganAt">When it was issued, by the issuer's clock.</param>
/// <param name="EndsAt">When it expires.</param>
internal readonly record struct CertificateLife(DateTimeOffset BeganAt, DateTimeOffset EndsAt)
{
    /// <summary>How long it lasts.</summary>
    public TimeSpan Length => EndsAt - BeganAt;

    /// <summary>Whether two thirds of it have passed.</summary>
    public bool IsOld(DateTimeOffset now) => now - BeganAt >= Length * 2 / 3;

    /// <summary>Whether it begins so far in the future that a clock is or was wrong.</summary>
    public bool IsAhead(DateTimeOffset now) => BeganAt - now > ClockGap.Longest;

    /// <summary>Reads the period from a certificate.</summary>
    public static CertificateLife Of(X509Certificate2 certificate) => new(
        new DateTimeOffset(certificate.NotBefore.ToUniversalTime()),
        new DateTimeOffset(certificate.NotAfter.ToUniversalTime()));
}

/// <summary>
/// Decides when a node renews its certificate: after two thirds of its lifetime, with retries until it
/// succeeds, and more often once it has expired. Also renews if this node's clock is far off, because other
/// nodes check expiry by their own clocks. No clocks, threads or I/O; one call at a time.
/// </summary>
internal sealed class RenewalPlan
{
    // Allows hundreds of attempts in the last third of a lifetime, and a few in a very short one.
    private const int PausesInLife = 2000;

    // Attempts fail while the metadata voters restart; this fraction of a lifetime outlasts a restart.
    private const int TroublesInLife = 90;

    private static readonly TimeSpan s_shortestPause = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan s_longestPause = TimeSpan.FromHours(1);
    private static readonly TimeSpan s_longestPauseAfterEnd = TimeSpan.FromSeconds(15);

    private Failure? _failure;

    /// <summary>Whether to ask for another certificate now.</summary>
    /// <param name="isOrphaned">Whether the certificate's authority is trusted no longer.</param>
    public bool IsDue(CertificateLife life, DateTimeOffset now, bool isOrphaned = false)
    {
        bool isOld = isOrphaned || life.IsOld(now) || life.IsAhead(now);
        return isOld && (_failure is not { } last ||
            now < last.At || now - last.At >= PauseOf(last, life, now));
    }

    /// <summary>Records the result of an attempt.</summary>
    /// <param name="problem">The error message; null on success.</param>
    public void End(string? problem, DateTimeOffset now) => _failure = problem is null ? null
        : new Failure(problem, _failure?.Since ?? now, now, (_failure?.Count ?? 0) + 1);

    /// <summary>
    /// The last error, if attempts have failed for long enough to report it; otherwise null.
    /// </summary>
    public string? ProblemAt(CertificateLife life, DateTimeOffset now) =>
        _failure is { } last && (now >= life.EndsAt || now - last.Since >= life.Length / TroublesInLife)
            ? last.Problem : null;

    private static TimeSpan PauseOf(Failure last, CertificateLife life, DateTimeOffset now)
    {
        TimeSpan longest = now >= life.EndsAt ? s_longestPauseAfterEnd
            : TimeSpan.FromTicks(Math.Clamp(
                life.Length.Ticks / PausesInLife, s_shortestPause.Ticks, s_longestPause.Ticks));
        return new Backoff(s_shortestPause, longest).After(last.Count);
    }

    private sealed record Failure(string Problem, DateTimeOffset Since, DateTimeOffset At, int Count);
}
