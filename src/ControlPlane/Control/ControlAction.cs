using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>An action that the controller requests for a volume; one of each kind at a time.</summary>
internal abstract record ControlAction(string Volume, string Reason)
{
    /// <summary>When the volume's host was last heard, by the controller's clock.</summary>
    public long HeardMs { get; init; }

    /// <summary>The failovers that it orders.</summary>
    public virtual IEnumerable<AttachVolume> Failovers => [];
}

/// <summary>Attach the volume to another node.</summary>
/// <param name="Command">The metadata command; it names the epoch it is based on.</param>
internal sealed record TakeOverAction(string Volume, string Reason, AttachVolume Command)
    : ControlAction(Volume, Reason)
{
    public override IEnumerable<AttachVolume> Failovers => [Command];
}

/// <summary>Change the service whose first volume this is.</summary>
internal sealed record ServiceAction(string Volume, string Reason, ClusterCommand Command)
    : ControlAction(Volume, Reason)
{
    public override IEnumerable<AttachVolume> Failovers =>
        (Command as PlaceService)?.Parts.Where(part => part.Reason is not null) ?? [];
}

/// <summary>Detach the volume from its silent node.</summary>
internal sealed record ReleaseAction(string Volume, string Reason, ReleaseVolume Command)
    : ControlAction(Volume, Reason);

/// <summary>The input to one decision of the controller.</summary>
/// <param name="State">The newest cluster state known to this node.</param>
/// <param name="Voters">Node numbers of the metadata voters.</param>
/// <param name="Leads">Whether this node believes it is the leader.</param>
/// <param name="NowMs">This node's monotonic time in milliseconds.</param>
/// <param name="UnixMs">Unix time in milliseconds.</param>
internal sealed record ControlMoment(
    ClusterState State, IReadOnlyList<uint> Voters, bool Leads, long NowMs, long UnixMs)
{
    /// <summary>The node that this one follows as the leader; null for none.</summary>
    public uint? Leader { get; init; }

    /// <summary>The broken links, for a forecast; null for those that the heartbeats show.</summary>
    public IReadOnlyList<NodeLink>? BrokenLinks { get; init; }

    /// <summary>The laggards, for a forecast; null for those that the heartbeats show.</summary>
    public IReadOnlyList<Laggard>? Laggards { get; init; }

    /// <summary>The volumes to decide about, if a forecast needs only some; null for all.</summary>
    public IReadOnlyList<VolumeRecord>? Only { get; init; }

    // A loop, because a forecast asks about each node for each volume.
    public Laggard? LagOf(uint node)
    {
        for (int at = 0; at < Laggards?.Count; at++)
        {
            if (Laggards[at].Node == node)
            {
                return Laggards[at];
            }
        }

        return null;
    }
}

/// <summary>The result of one decision of the controller.</summary>
/// <param name="Actions">Actions to run, at most one per volume.</param>
internal sealed record ControlPlan(IReadOnlyList<ControlAction> Actions, IReadOnlyList<ControlNote> Notes)
{
    /// <summary>No actions and no notes.</summary>
    public static ControlPlan Empty { get; } = new([], []);

    /// <summary>The command that raises the cluster's level; null if that is not due.</summary>
    public ClusterCommand? Raise { get; init; }

    /// <summary>Each gets a command of its own.</summary>
    public IReadOnlyList<ServiceAction> ServiceActions { get; init; } = [];

    /// <summary>Whether this node is to give up the lead of the metadata.</summary>
    public bool Resigns { get; init; }
}
