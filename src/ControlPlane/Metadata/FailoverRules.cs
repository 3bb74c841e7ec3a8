using Ublk.Wire;

namespace Ublk.ControlPlane.Metadata;

/// <summary>The recent automatic failovers of a volume.</summary>
/// <param name="Count">
/// Consecutive failovers; the count restarts after <see cref="FailoverRules.QuietMs"/> without one.
/// </param>
/// <param name="LastMs">Unix time in milliseconds of the last one.</param>
internal sealed record FailoverHistory(int Count, long LastMs)
{
    /// <summary>The revision that has given the volume to its next host; null if that is unknown.</summary>
    public ulong? Revision { get; init; }
}

/// <summary>That the cluster has detached a volume from a silent node.</summary>
/// <param name="AtMs">Unix time in milliseconds.</param>
internal sealed record ReleaseRecord(uint Node, long AtMs);

/// <summary>Detaches a volume from a silent node. Its next writer fences the old one.</summary>
/// <param name="Epoch">That of the attachment; a node that has returned meanwhile has another.</param>
/// <param name="NowMs">Unix time in milliseconds.</param>
internal sealed record ReleaseVolume(string Volume, ulong Epoch, long NowMs) : ClusterCommand, INamesVolume;

/// <summary>
/// Several failovers in one entry of the log. Each is carried out or refused as if it came alone, and gets a
/// revision of its own (<see cref="CommandAnswer.Parts"/>).
/// </summary>
/// <param name="Parts">Commands of the kinds <see cref="AttachVolume"/> and <see cref="ReleaseVolume"/>.
/// </param>
internal sealed record FailOverVolumes(IReadOnlyList<ClusterCommand> Parts) : ClusterCommand
{
    /// <summary>Leaves each part 10 KiB of the longest command, for the paths of its frontends.</summary>
    public const int MaxParts = 100;
}

/// <summary>
/// When a volume may fail over automatically. Unstable nodes must not keep it moving forever, so the pause
/// between failovers grows. The state machine itself refuses an early failover, so the limit holds across
/// leader changes, even if several nodes believe they lead.
/// </summary>
internal static class FailoverRules
{
    /// <summary>Pause after the first failover, 15 s; it doubles each time, up to the longest.</summary>
    public const long ShortestPauseMs = 15_000;

    /// <summary>Longest pause, 15 minutes, which allows at most 9 failovers in any hour.</summary>
    public const long LongestPauseMs = 900_000;

    /// <summary>The count restarts after an hour without a failover.</summary>
    public const long QuietMs = 3_600_000;

    private static readonly Backoff s_backoff =
        new(TimeSpan.FromMilliseconds(ShortestPauseMs), TimeSpan.FromMilliseconds(LongestPauseMs));

    /// <summary>The trouble of a host that no voter hears.</summary>
    public const string Silent = "silent";

    /// <summary>What an attachment records of the failover that has made it.</summary>
    public static string ReasonOf(string host, string trouble) => $"node {host} was {trouble}";

    /// <summary>Whether the cluster leaves a volume on a node when that is silent.</summary>
    public static bool WaitsForOperator(VolumeRecord volume, uint node) =>
        volume is { Failover: FailoverPolicy.Manual, Attachment: { IsTemporary: false } attachment } &&
        attachment.Node == node && !DrillVolume.Is(volume);

    /// <summary>Why a volume may not fail over automatically now; null if it may.</summary>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static string? ProblemOf(VolumeRecord volume, long nowMs)
    {
        if (volume.Incompleteness is { } why)
        {
            return why;
        }

        if (volume.Failover == FailoverPolicy.Manual)
        {
            return $"volume {volume.Name} has manual failover; to change that: " +
                $"qublk volume set {volume.Name} --failover auto";
        }

        return volume.Failovers is { } before && nowMs < before.LastMs + PauseMs(before.Count)
            ? $"volume {volume.Name} has failed over {before.Count} times recently: the " +
            $"next failover comes {PauseMs(before.Count) / 1000} s after the last one at the earliest"
            : null;
    }

    /// <summary>
    /// Why a volume may not fail over to a node now; null if it may. A standby whose requests wait always
    /// may: the operator has chosen that node, and it happens once for each sharing.
    /// </summary>
    /// <param name="node">The node that would take over.</param>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static string? ProblemOf(VolumeRecord volume, uint node, long nowMs)
    {
        if (volume.Sharing is not { } sharing)
        {
            return ProblemOf(volume, nowMs);
        }

        if (volume.Attachment!.Node == node)
        {
            return $"the turn of volume {volume.Name} has changed meanwhile";
        }

        return sharing.IsTurnWanted && volume.IsStandbyNode(node) ? null : ProblemOf(volume, nowMs);
    }

    /// <summary>The history after one more failover.</summary>
    /// <param name="before">The history; null for none.</param>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static FailoverHistory After(FailoverHistory? before, long nowMs) =>
        before is null || nowMs >= before.LastMs + QuietMs ? new FailoverHistory(1, nowMs)
            : new FailoverHistory(before.Count + 1, nowMs);

    private static long PauseMs(int count) => (long)s_backoff.After(count).TotalMilliseconds;
}
