namespace Ublk.ControlPlane.Explain;

/// <content>The findings about what an operator has asked the cluster to keep.</content>
internal static partial class FindingCode
{
    /// <summary>The volume has fewer replicas than are wanted.</summary>
    /// <remarks>
    /// The cluster adds them when nodes can take them. Start or add a node, or free some space on one.
    /// </remarks>
    public const string ReplicasMissing = "replicas-below-wanted";

    /// <summary>The volume has more replicas than are wanted.</summary>
    /// <remarks>
    /// The cluster removes one when enough others are in sync. To choose one yourself, run
    /// <c>qublk volume remove-replica VOLUME ID</c>.
    /// </remarks>
    public const string ReplicasSurplus = "replicas-above-wanted";

    /// <summary>The volume has <c>--local follow</c>, and its attached node has no replica yet.</summary>
    /// <remarks>Wait. The node needs enough free space, and the other replicas must be in sync.</remarks>
    public const string LocalPending = "local-replica-pending";

    /// <summary>A scheduled scrub is late by a day, or by its whole period.</summary>
    /// <remarks>
    /// All replicas must be in sync. <c>qublk status</c> shows the scrubs that run or have failed.
    /// </remarks>
    public const string ScrubOverdue = "scheduled-scrub-overdue";

    /// <summary>
    /// <c>--ack</c> or <c>--on-quorum-loss</c> was changed while the volume was attached, and the former
    /// value still holds.
    /// </summary>
    /// <remarks>Stop the volume's users, detach it and attach it again.</remarks>
    public const string SettingPending = "setting-pending";

    /// <summary>Requests wait because the volume has reached its limit.</summary>
    /// <remarks>
    /// No action is needed. To lift it, run
    /// <c>qublk volume set VOLUME --limit-iops none --limit-bandwidth none</c>.
    /// </remarks>
    public const string LimitReached = "limit-reached";
}
