using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>The state of one replica, combined from all sources.</summary>
internal sealed class ReplicaStanding
{
    private readonly ReplicaStage? _stage;
    private readonly bool _isSeenByWriter;
    private readonly string _disk;

    /// <summary>Combines the facts about a replica.</summary>
    /// <param name="decides">Whether it is a member of a quorum group.</param>
    /// <param name="isSeenByWriter">Whether a writer reported its stage.</param>
    public ReplicaStanding(VolumeFacts facts, uint id, bool decides, bool isSeenByWriter)
    {
        Id = id;
        Decides = decides;
        _isSeenByWriter = isSeenByWriter;
        View = facts.View.Replicas.FirstOrDefault(replica => replica.Id == id);
        Facts = facts.Replicas.FirstOrDefault(replica => replica.Id == id);
        ReplicaRecord? record = facts.Record.Replicas.FirstOrDefault(replica => replica.Id == id);
        NodeView = View is null
            ? facts.Nodes.FirstOrDefault(node => node.Id == record?.Node)
            : facts.Nodes.FirstOrDefault(node => node.Name == View.Node);
        Node = View?.Node ?? NodeView?.Name ?? $"number {record?.Node ?? 0}";
        _stage = View?.Stage;
        _disk = record?.Disk ?? DiskRecord.FirstName;
        ConfigurationRecord now = facts.Record.Configuration;
        IsExcluded = facts.Record.Wanted?.Replicas.Contains(id) == true &&
            !(now.Group.Replicas.Contains(id) && (now.Next ?? now.Group).Replicas.Contains(id));
    }

    /// <summary>What a client of the API knows of a replica.</summary>
    public ReplicaStanding(ReplicaView view, IReadOnlyList<NodeView> nodes)
    {
        (Id, Node, View, Decides) = (view.Id, view.Node, view, view.Decides);
        IsExcluded = view.IsExcluded == true;
        NodeView = nodes.FirstOrDefault(node => node.Name == view.Node);
        _stage = view.Stage;
        _disk = view.Disk ?? DiskRecord.FirstName;
    }

    public uint Id { get; }

    /// <summary>Name of its node.</summary>
    public string Node { get; }

    public bool Decides { get; }

    /// <summary>Whether it is expected back in the group, even if it is just leaving or returning.</summary>
    public bool IsExcluded { get; }

    /// <summary>Its node; null for one that the cluster does not know.</summary>
    public NodeView? NodeView { get; }

    /// <summary>Its disk; null for one that the cluster does not know.</summary>
    public DiskView? Disk => field ??= NodeView?.DiskOf(_disk);

    public ReplicaView? View { get; }

    /// <summary>Its node's report on it; null if there is none.</summary>
    public ReplicaFacts? Facts { get; }

    /// <summary>For example, "replica 2 on node beta".</summary>
    public string Label => $"replica {Id} on node {Node}";

    public ReplicaFault Fault => Facts?.Fault ?? ReplicaFault.None;

    public bool IsVoided => Facts?.IsVoided ?? false;

    public bool IsDamaged => View?.Damage is not null;

    /// <summary>Whether its node is reachable from the queried node.</summary>
    public bool IsNodeReachable => NodeView is { IsReachable: true, Standing: not NodeStanding.Removed };

    /// <summary>Whether it was lost with a node that another has replaced.</summary>
    public bool IsNodeReplaced => NodeView?.IsReplaced() == true;

    /// <summary>Whether it returns when its disk is added to the node that has inherited it.</summary>
    public bool AwaitsAdoption => IsNodeReachable && Disk is { AwaitsAdoption: true };

    public bool IsInSync => _stage == ReplicaStage.InSync;

    public bool IsResyncing => _stage == ReplicaStage.Resyncing;

    public bool IsBehind => _stage == ReplicaStage.Behind;

    /// <summary>Whether it can serve I/O, for all regions or for those it is not missing.</summary>
    public bool Serves => IsInSync || IsResyncing && Facts is { CountsWhereWhole: true };

    /// <summary>Whether its data may be permanently lost.</summary>
    public bool HasLostFiles => !IsOpen && IsLoss(Fault);

    public static bool IsLoss(ReplicaFault fault) => fault is ReplicaFault.FileMissing
        or ReplicaFault.DiskFailed or ReplicaFault.StoreDamaged or ReplicaFault.WrongReplica;

    /// <summary>Whether it is reported as open.</summary>
    public bool IsOpen => _stage is not (null or ReplicaStage.Closed);

    /// <summary>Whether no node reported its stage.</summary>
    public bool IsUnknown => _stage is null;

    /// <summary>
    /// Whether it can answer a candidate that asks for its promise. Uses the writer's view if there is a
    /// writer, otherwise this node's.
    /// </summary>
    public bool CanAnswer => _isSeenByWriter
        ? IsOpen : IsNodeReachable && (IsOpen || IsUnknown && Fault == ReplicaFault.None);

    /// <summary>Why it is unavailable, in a few words.</summary>
    public string WhyAway => !IsNodeReachable ? "its node does not answer"
        : Fault switch
        {
            ReplicaFault.FileMissing => "its file is missing",
            ReplicaFault.DiskFailed => "its disk failed",
            ReplicaFault.NoSpace => "its disk is full",
            ReplicaFault.StoreDamaged => "its metadata is corrupt",
            ReplicaFault.WrongReplica => "its files belong to another replica",
            _ => StateWithoutFault(),
        };

    private string StateWithoutFault()
    {
        if (IsResyncing)
        {
            return "it is resyncing";
        }

        if (IsBehind)
        {
            return "it is behind";
        }

        if (IsOpen && IsExcluded)
        {
            return "it is excluded";
        }

        if (IsOpen)
        {
            return "it is open";
        }

        return IsUnknown ? "its state is not known" : "it is closed";
    }

    /// <summary>Its label, and why it is unavailable.</summary>
    public string Away => $"{Label} ({WhyAway})";
}
