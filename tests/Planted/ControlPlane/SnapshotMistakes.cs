namespace Ublk.ControlPlane;

/// <summary>Mistakes that a test can plant in the rules for snapshots.</summary>
internal enum SnapshotMistake
{
    None,

    /// <summary>Cuts at different positions become one snapshot.</summary>
    AnyPointWillDo,

    /// <summary>The cut of a rotten replica is kept.</summary>
    DigestIgnored,

    /// <summary>A snapshot is confirmed before W replicas have it.</summary>
    OneCopyIsSafe,

    /// <summary>A replica that leaves takes a copy along that no other replaces yet.</summary>
    NeededCopyRemoved,

    /// <summary>On full disks, each node counts on the copies of the others.</summary>
    EveryCopyIsSurplus,

    /// <summary>Files without a record are deleted, not adopted.</summary>
    UnknownFilesDeleted,

    /// <summary>Files are adopted while their command may still fail.</summary>
    NewFilesAdopted,

    /// <summary>A node reports the copies on a disk that it cannot read as gone.</summary>
    UnreadDiskIsEmpty,

    /// <summary>A deletion does not wait for a replica that is making a copy.</summary>
    DeletionNotConfirmed,

    /// <summary>The snapshot of a running rollback is deleted.</summary>
    SourceDeleted,

    /// <summary>A volume gets a frontend during its rollback.</summary>
    HalfIsAttached,

    /// <summary>A cut from within a rollback is confirmed after its end.</summary>
    HalfIsCut,

    /// <summary>A volume is rolled back under its host.</summary>
    RollbackInUse,

    /// <summary>A volume is written between the undo and the rollback.</summary>
    UndoOutdated,

    /// <summary>A rollback ends before its writes are durable.</summary>
    RestoreNotFlushed,

    /// <summary>Without marks, a rollback covers only the data of its snapshot.</summary>
    LaterDataStays,
}

/// <summary>Selects the mistake that the edited sources make.</summary>
internal static class SnapshotMistakes
{
    /// <summary>The mistake that code on this thread makes.</summary>
    [field: ThreadStatic]
    public static SnapshotMistake Made { get; set; }

    public static bool Make(SnapshotMistake mistake) => Made == mistake;
}
