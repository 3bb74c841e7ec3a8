namespace Ublk.ControlPlane.Explain;

/// <content>The findings about snapshots, rollbacks and clones.</content>
internal static partial class FindingCode
{
    /// <summary>
    /// After a recovery of the metadata, a standby or an unfinished rollback, clone or import may have newer
    /// data than the cluster knows.
    /// </summary>
    /// <remarks>
    /// Keep its contents with <c>qublk volume resolve VOLUME --keep</c>, or let the cluster overwrite them
    /// with <c>qublk volume resolve VOLUME --resume</c>.
    /// </remarks>
    public const string Paused = "paused";

    /// <summary>The volume is being rolled back, or copied from a snapshot.</summary>
    /// <remarks>Wait. <c>qublk status</c> shows the job, and what it waits for.</remarks>
    public const string Restoring = "restoring";

    /// <summary>A rollback or a clone cannot be finished, because its snapshot is lost or damaged.</summary>
    /// <remarks>
    /// Run <c>qublk snapshot rollback VOLUME@NAME</c> with the snapshot that undoes it, or with another one.
    /// If the volume is a new clone, delete it instead.
    /// </remarks>
    public const string RestoreFailed = "restore-failed";

    /// <summary>Snapshots have fewer readable copies than the write quorum.</summary>
    /// <remarks>
    /// Bring the replicas back, or free some space: delete snapshots, or raise <c>serve --snapshot-room</c>.
    /// </remarks>
    public const string SnapshotsAtRisk = "snapshots-at-risk";

    /// <summary>Copies of snapshots are damaged.</summary>
    /// <remarks>
    /// Run <c>qublk volume scrub VOLUME</c> while all nodes answer. Delete a snapshot that it cannot repair.
    /// </remarks>
    public const string SnapshotsDamaged = "snapshots-damaged";

    /// <summary>No node has a copy of some manual snapshots.</summary>
    /// <remarks>
    /// The events say why. Run <c>qublk snapshot delete VOLUME@NAME</c> to remove each from the list.
    /// </remarks>
    public const string SnapshotsLost = "snapshots-lost";

    /// <summary>A disk with snapshots of this volume has no space for another, of any volume.</summary>
    /// <remarks>Delete large snapshots, free space there, or raise <c>serve --snapshot-room</c>.</remarks>
    public const string SnapshotSpaceUsedUp = "snapshot-space-used-up";
}
