using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Explain;

/// <summary>One replica of a volume, from all that is known of it.</summary>
internal sealed class ReplicaStanding
{
    private readonly ReplicaStage? _stage;
    private readonly bool _isSeenByWriter;

    /// <summary>Puts together what is known.</summary>
    /// <param name="facts">All that is known of the volume.</param>
    /// <param name="id">Number of the replica.</param>
    /// <param name="decides">Whether a group of the configuration has it.</param>
    /// <param name="isSeenByWriter">Whether its stage is what a writer says.</param>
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
    }

    public uint Id { get; }

    /// <summary>Name of its node.</summary>
    public string Node { get; }

    public bool Decides { get; }

    /// <summary>Its node; null for one that the cluster does not know.</summary>
    public NodeView? NodeView { get; }

    public ReplicaView? View { get; }

    /// <summary>What its node says of it; null for nothing.</summary>
    public ReplicaFacts? Facts { get; }

    /// <summary>replica 2 on node beta.</summary>
    public string Label => $"replica {Id} on node {Node}";

    public ReplicaFault Fault => Facts?.Fault ?? ReplicaFault.None;

    public bool IsVoided => Facts?.IsVoided ?? false;

    public bool IsDamaged => View?.Damage is not null;

    /// <summary>Whether its node answers the one that was asked.</summary>
    public bool IsNodeReachable => NodeView is { IsReachable: true, Standing: not NodeStanding.Removed };

    public bool IsInSync => _stage == ReplicaStage.InSync;

    public bool IsResyncing => _stage == ReplicaStage.Resyncing;

    public bool IsBehind => _stage == ReplicaStage.Behind;

    /// <summary>Whether a volume can go on with it: all of it counts, or what it does not miss.</summary>
    public bool Serves => IsInSync || IsResyncing && Facts is { CountsWhereWhole: true };

    /// <summary>Whether what it had may be gone for good.</summary>
    public bool HasLostFiles => !IsOpen && Fault is ReplicaFault.FileMissing or ReplicaFault.DiskFailed
        or ReplicaFault.StoreDamaged or ReplicaFault.WrongReplica;

    /// <summary>Whether whoever sees it has it open.</summary>
    public bool IsOpen => _stage is not (null or ReplicaStage.Closed);

    /// <summary>Whether nobody could say how it is.</summary>
    public bool IsUnknown => _stage is null;

    /// <summary>
    /// Whether it answers a candidate that asks for its promise: as the writer sees it where there is one,
    /// and otherwise as far as this node can tell.
    /// </summary>
    public bool CanAnswer => _isSeenByWriter
        ? IsOpen : IsNodeReachable && (IsOpen || IsUnknown && Fault == ReplicaFault.None);

    /// <summary>Why it is not there, in a few words.</summary>
    public string WhyAway => !IsNodeReachable ? "its node does not answer"
        : Fault switch
        {
            ReplicaFault.FileMissing => "its file is missing",
            ReplicaFault.DiskFailed => "its disk failed",
            ReplicaFault.NoSpace => "its disk is full",
            ReplicaFault.StoreDamaged => "its metadata are damaged",
            ReplicaFault.WrongReplica => "another replica lies there",
            _ => IsResyncing ? "it is resyncing" : IsBehind ? "it is behind"
                : IsOpen ? "it is open" : IsUnknown ? "its state is not known" : "it is closed",
        };

    /// <summary>Its label, and why it is not there.</summary>
    public string Away => $"{Label} ({WhyAway})";
}
