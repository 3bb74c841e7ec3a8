namespace Ublk.ControlPlane.Explain;

/// <content>The findings about snapshot schedules.</content>
internal static partial class FindingCode
{
    /// <summary>
    /// The volume has no scheduled snapshot, or the newest is older than its schedules allow: 3 hours for an
    /// hourly one.
    /// </summary>
    /// <remarks>
    /// Wait if the schedule is new. Otherwise the leader's event <c>snapshot-missed</c> has the cause.
    /// </remarks>
    public const string SnapshotOverdue = "snapshot-overdue";

    /// <summary>A schedule has lost more than half of its snapshots, or fewer than half fit.</summary>
    /// <remarks>
    /// Raise <c>serve --snapshot-room</c>, delete snapshots, lower the counts, or use XFS or btrfs.
    /// </remarks>
    public const string SnapshotsTooFew = "snapshots-too-few";
}
