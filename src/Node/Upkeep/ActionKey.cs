namespace Ublk.Node.Upkeep;

/// <summary>The kinds of <see cref="Decision.Act"/>.</summary>
internal enum ActionKind
{
    BeginJob,
    EndJobStep,
    Attach,
    Detach,
    LeaveHost,
    MoveVolume,
    RemoveNode,
    DeleteVolume,
    ForgetFailovers,
    AddReplica,
    CreateFiles,
    StoreReplicaCount,
    ChangeGroup,
    ReturnToOldGroup,
    DropReplica,
    RemoveFiles,
    BeginComparison,
    CheckImages,
    VerifySnapshots,
    RecordScrub,
    RecordChecksums,
    CopySnapshots,
    Restore,
}

/// <summary>Names an action of one goal, so that later rounds find its result.</summary>
/// <param name="Target">Tells actions of one kind apart, by its value; null if a goal has only one.</param>
internal readonly record struct ActionKey(ActionKind Kind, object? Target = null)
{
    public static implicit operator ActionKey(ActionKind kind) => new(kind);
}
