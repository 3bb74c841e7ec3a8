using Ublk.Node.Contracts;
using Ublk.Node.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Explain;

/// <summary>What the node that has a volume attached says of its writer.</summary>
internal sealed record WriterFacts
{
    /// <summary>How far it is; null where only a newer program knows that stage.</summary>
    public required PrimaryStage? Stage { get; init; }

    /// <summary>The epoch that it writes in, or tries to.</summary>
    public required ulong Epoch { get; init; }

    /// <summary>Why it has no epoch, or why its attempt failed; null for no reason.</summary>
    public string? Problem { get; init; }

    /// <summary>Whether it takes over what a former life of its own daemon had.</summary>
    public bool HasRestarted { get; init; }

    /// <summary>Size in force; null before it serves.</summary>
    public long? SizeBytes { get; init; }

    /// <summary>The last scrub; null before any.</summary>
    public ScrubReport? Scrub { get; init; }

    /// <summary>Whether reads wait for a lease although it serves.</summary>
    public bool LacksLease { get; init; }
}

/// <summary>What the node of a replica says of it, and the writer.</summary>
internal sealed record ReplicaFacts
{
    /// <summary>Its number.</summary>
    public required uint Id { get; init; }

    public ReplicaFault Fault { get; init; }

    /// <summary>Whether it lost its memory by a power cut, and is not in sync since.</summary>
    public bool IsVoided { get; init; }

    /// <summary>Whether the writer can go on with it although it misses something.</summary>
    public bool CountsWhereWhole { get; init; }

    /// <summary>Path of its image; null where it is not known.</summary>
    public string? Image { get; init; }

    /// <summary>Bytes that its image takes on disk; null where it is not known.</summary>
    public long? AllocatedBytes { get; init; }
}

/// <summary>
/// All that is known of a volume at one moment on one node: what the explanation is made of, and nothing
/// else. Parts may be missing, old, or contradict each other, as the nodes that were asked do.
/// </summary>
internal sealed record VolumeFacts
{
    /// <summary>The volume as this node's copy of the metadata has it.</summary>
    public required VolumeRecord Record { get; init; }

    /// <summary>
    /// Whether the cluster's metadata answer: then this node's copy is the newest, and they can be changed.
    /// </summary>
    public required bool MetadataAnswer { get; init; }

    /// <summary>Name of the node that was asked.</summary>
    public required string AskedNode { get; init; }

    /// <summary>The volume, its replicas and its attachment; its health is not looked at.</summary>
    public required VolumeView View { get; init; }

    /// <summary>All nodes of the cluster.</summary>
    public required IReadOnlyList<NodeView> Nodes { get; init; }

    /// <summary>
    /// What the node says that has the volume attached; null where there is none, where it does not answer,
    /// and where it has no writer for it.
    /// </summary>
    public WriterFacts? Writer { get; init; }

    /// <summary>Whether the node that was asked had the volume, and has lost it.</summary>
    public bool HasLostIt { get; init; }

    /// <summary>What nodes say of their replicas, in any order; who is not there is not known.</summary>
    public IReadOnlyList<ReplicaFacts> Replicas { get; init; } = [];

    /// <summary>What the cluster does about it by itself, or why it does not; null for nothing.</summary>
    public string? Control { get; init; }

    /// <summary>The time of all this.</summary>
    public required DateTimeOffset Now { get; init; }
}
