using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Control;

/// <summary>What the controller wants to be done about a volume, one thing of each kind at a time.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Reason">Why, for people.</param>
internal abstract record ControlAction(string Volume, string Reason);

/// <summary>The volume is to be attached elsewhere.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Reason">Why, for people.</param>
/// <param name="Command">What the metadata are told; it names what it was decided by.</param>
internal sealed record TakeOverAction(string Volume, string Reason, AttachVolume Command)
    : ControlAction(Volume, Reason);

/// <summary>A replica that does not decide is to be forgotten.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Reason">Why, for people.</param>
/// <param name="Command">What the metadata are told; it names what it was decided by.</param>
internal sealed record ForgetAction(string Volume, string Reason, DropReplica Command)
    : ControlAction(Volume, Reason);

/// <summary>A replica is to be made anew on another node, in the place of one.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Reason">Why, for people.</param>
/// <param name="Replica">The one that is given up.</param>
internal sealed record RebuildAction(string Volume, string Reason, uint Replica)
    : ControlAction(Volume, Reason);

/// <summary>A change of who decides, which nobody carries on, is to be brought to its end.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Reason">Why, for people.</param>
internal sealed record FinishAction(string Volume, string Reason) : ControlAction(Volume, Reason);

/// <summary>The deletion of a volume, which was cut off, is to be brought to its end.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Reason">Why, for people.</param>
internal sealed record DeleteAction(string Volume, string Reason) : ControlAction(Volume, Reason);

/// <summary>What is known at a moment.</summary>
/// <param name="State">What the cluster knows, as far as this node has heard.</param>
/// <param name="Voters">Numbers of the nodes that keep it.</param>
/// <param name="Leads">Whether this node believes to lead them.</param>
/// <param name="NowMs">Milliseconds that only rise, of this node alone.</param>
/// <param name="UnixMs">Unix time in milliseconds.</param>
internal sealed record ControlMoment(
    ClusterState State, IReadOnlyList<uint> Voters, bool Leads, long NowMs, long UnixMs);

/// <summary>What follows from it.</summary>
/// <param name="Actions">What is to be done, at most one thing for each volume.</param>
/// <param name="Notes">What is to be told.</param>
internal sealed record ControlPlan(IReadOnlyList<ControlAction> Actions, IReadOnlyList<ControlNote> Notes)
{
    /// <summary>Nothing.</summary>
    public static ControlPlan Empty { get; } = new([], []);
}
