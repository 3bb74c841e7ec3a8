using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>The attached node's report on a volume's writer.</summary>
internal sealed record WriterFacts
{
    /// <summary>Its stage; null if only a newer release knows that stage.</summary>
    public required PrimaryStage? Stage { get; init; }

    /// <summary>The epoch that it writes in, or tries to.</summary>
    public required ulong Epoch { get; init; }

    /// <summary>Why it has no epoch, or why its attempt failed; null if there is no problem.</summary>
    public string? Problem { get; init; }

    /// <inheritdoc cref="AttachmentReport.HookProblem"/>
    public string? HookProblem { get; init; }

    /// <summary>Whether it is resuming the attachment after a daemon restart.</summary>
    public bool HasRestarted { get; init; }

    /// <summary>Size in force; null before it serves.</summary>
    public long? SizeBytes { get; init; }

    /// <summary>The last scrub; null before any.</summary>
    public ScrubReport? Scrub { get; init; }

    /// <summary>Whether reads wait for a lease although it serves.</summary>
    public bool LacksLease { get; init; }

    /// <summary>Whether the volume's limits have held a request back in the last seconds.</summary>
    public bool IsLimited { get; init; }
}

/// <summary>The reports on a replica from its node and from the writer.</summary>
internal sealed record ReplicaFacts
{
    /// <summary>Its number.</summary>
    public required uint Id { get; init; }

    public ReplicaFault Fault { get; init; }

    /// <summary>Whether it lost unflushed writes in a power cut and has not been in sync since.</summary>
    public bool IsVoided { get; init; }

    /// <summary>Whether the writer can use it for the regions that it is not missing.</summary>
    public bool CountsWhereWhole { get; init; }

    /// <summary>Number of the newest configuration that it has recorded; 0 if unknown.</summary>
    public ulong Configuration { get; init; }

    /// <summary>Path of its image; null if unknown.</summary>
    public string? Image { get; init; }

    /// <summary>Bytes allocated to its image on disk; null if unknown.</summary>
    public long? AllocatedBytes { get; init; }

    /// <summary>What its snapshots take, if its disk has no space for another; otherwise null.</summary>
    public long? CrowdingSnapshotBytes { get; init; }

    /// <inheritdoc cref="VolumePlaceStatus.SlowLinkBytesPerSecond"/>
    public long? SlowLinkBytesPerSecond { get; init; }
}

/// <summary>
/// Everything one node knows about a volume at one moment: the only input of an explanation. The parts come
/// from different nodes, so they may be missing, stale or contradictory.
/// </summary>
internal sealed record VolumeFacts
{
    /// <summary>The volume's record in this node's copy of the metadata.</summary>
    public required VolumeRecord Record { get; init; }

    /// <summary>Its backup schedules, named or its own.</summary>
    public IReadOnlyList<ScheduledBackup> Backups { get; init; } = [];

    /// <summary>The service that it belongs to; null for none.</summary>
    public ServiceView? Service { get; init; }

    /// <summary>The volumes that share its unfinished restore; null if it has none.</summary>
    public RestoreGroup? RestoreGroup { get; init; }

    /// <summary>
    /// Whether the metadata is available: this node's copy is current and changes are possible.
    /// </summary>
    public required bool MetadataAnswer { get; init; }

    /// <summary>Name of the node that was asked.</summary>
    public required string AskedNode { get; init; }

    /// <summary>The volume, its replicas and its attachment; its health is ignored.</summary>
    public required VolumeView View { get; init; }

    /// <summary>All nodes of the cluster.</summary>
    public required IReadOnlyList<NodeView> Nodes { get; init; }

    /// <summary>Names of the nodes that are known to have no ublk driver.</summary>
    public IEnumerable<string> WithoutDevices { get; init; } = [];

    /// <summary>
    /// The attached node's report; null if the volume is detached, or the node is unreachable or has no
    /// writer for it.
    /// </summary>
    public WriterFacts? Writer { get; init; }

    /// <inheritdoc cref="Metadata.Nvme.NvmeRules.WithOtherKey"/>
    public IEnumerable<string> WithOtherNvmeSecret { get; init; } = [];

    /// <summary>The value in force, which is the writer's if it reports one.</summary>
    public Acknowledgement Acknowledges => View.Attachment?.Acknowledges ?? Record.Acknowledges;

    /// <inheritdoc cref="Acknowledges"/>
    public QuorumLossPolicy OnQuorumLoss => View.Attachment?.OnQuorumLoss ?? Record.OnQuorumLoss;

    /// <summary>Whether the queried node has lost its attachment of the volume.</summary>
    public bool HasLostIt { get; init; }

    /// <summary>The nodes' reports on replicas, in any order; an unlisted replica is unknown.</summary>
    public IReadOnlyList<ReplicaFacts> Replicas { get; init; } = [];

    /// <summary>The controller's action on the volume, or why it takes none; null for no note.</summary>
    public string? Control { get; init; }

    /// <summary>When these facts were collected.</summary>
    public required DateTimeOffset Now { get; init; }
}
