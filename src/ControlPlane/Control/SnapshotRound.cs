using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// What the scheduler remembers of one volume between two rounds. A round lists the snapshots, takes one if
/// it is due, and deletes the expired ones. A new scheduler knows only what the list tells it.
/// </summary>
/// <param name="Rules">The rules at the last round.</param>
/// <param name="At">When that round began.</param>
/// <param name="IsServed">Whether all rules had their snapshot after it.</param>
/// <param name="Failures">The rounds that have failed in a row.</param>
internal sealed record SnapshotRound(
    IReadOnlyList<RetentionRule> Rules, DateTimeOffset At, bool IsServed, int Failures)
{
    private static readonly int[] s_retryMinutes = [1, 4, 16];

    /// <summary>Whether a round is due: each hour, after a change, and thrice after a failure.</summary>
    public bool IsOver(IReadOnlyList<RetentionRule> rules, DateTimeOffset now) =>
        !rules.SequenceEqual(Rules) ||
        now.UtcTicks / TimeSpan.TicksPerHour != At.UtcTicks / TimeSpan.TicksPerHour ||
        (Failures > 0 && Failures <= s_retryMinutes.Length &&
            (now - At).TotalMinutes >= s_retryMinutes[Failures - 1]);

    /// <summary>
    /// Whether the period has had its snapshot, even if that is not listed: its node is silent, or it was
    /// deleted by hand or for room.
    /// </summary>
    public bool HasServed(IReadOnlyList<RetentionRule> rules, DateTimeOffset now) => IsServed &&
        rules.All(rule => Rules.Any(rule.Is) && rule.Period.StartOf(At) == rule.Period.StartOf(now));
}
