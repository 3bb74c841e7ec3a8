namespace Ublk.Node.Metadata;

/// <summary>How often a volume was attached elsewhere by itself of late.</summary>
/// <param name="Count">
/// Times in a row; who comes more than <see cref="FailoverRules.QuietMs"/> after the one before begins anew.
/// </param>
/// <param name="LastMs">Unix time in milliseconds of the last one.</param>
internal sealed record FailoverHistory(int Count, long LastMs);

/// <summary>
/// When a volume may be attached elsewhere by itself. Nodes that come and go must not have it wander for
/// ever: each time comes later after the one before. The log itself refuses what comes too early, so that
/// holds whoever leads, and however many believe to.
/// </summary>
internal static class FailoverRules
{
    /// <summary>Pause after the first time, 15 s; it doubles with each time, up to the longest.</summary>
    public const long ShortestPauseMs = 15_000;

    /// <summary>Longest pause, 15 minutes: so there are at most 9 times within any hour.</summary>
    public const long LongestPauseMs = 900_000;

    /// <summary>An hour without one, and it begins anew.</summary>
    public const long QuietMs = 3_600_000;

    private const int MostDoublings = 6;

    /// <summary>Why a volume may not be attached elsewhere by itself now; null where it may.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static string? ProblemOf(VolumeRecord volume, long nowMs)
    {
        if (volume.Failover != FailoverPolicy.Auto)
        {
            return $"volume {volume.Name} is attached elsewhere by operators only: " +
                $"qublk volume set {volume.Name} --failover auto";
        }

        return volume.Failovers is { } before && nowMs < before.LastMs + PauseMs(before.Count)
            ? $"volume {volume.Name} was attached elsewhere by itself {before.Count} times of late: the " +
            $"next time comes {PauseMs(before.Count) / 1000} s after the last one at the earliest"
            : null;
    }

    /// <summary>The history after one more time.</summary>
    /// <param name="before">The history; null for none.</param>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static FailoverHistory After(FailoverHistory? before, long nowMs) =>
        before is null || nowMs >= before.LastMs + QuietMs ? new FailoverHistory(1, nowMs)
            : new FailoverHistory(before.Count + 1, nowMs);

    private static long PauseMs(int count) =>
        Math.Min(ShortestPauseMs << Math.Min(count - 1, MostDoublings), LongestPauseMs);
}
