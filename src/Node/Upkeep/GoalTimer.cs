namespace Ublk.Node.Upkeep;

/// <summary>The values and conditions of which a goal remembers how long they have been the same.</summary>
internal enum GoalTimer
{
    VolumeVersion,
    Configuration,
    UnfinishedChange,
    MisdatedFailover,
    HinderedRebuild,
    HeldAttachment,
    LateReplica,
    Detached,
    CutOffHost,
    TemporaryWriter,
    ReadyToScrub,
    LeavingReplicaGone,
    SuccessorAway,
    Objection,
    UnsafeStop,
    Progress,
    Wait,
    Ended,
}
