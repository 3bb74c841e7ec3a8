using Ublk.Replication.Pacing;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>One place of a volume: a local replica, a remote one, or one of unknown location.</summary>
/// <param name="Member">The replica in this place; null if it is empty.</param>
/// <param name="Local">The replica of this node, on the volume's loop; null elsewhere.</param>
/// <param name="Peer">How to reach a remote replica; otherwise null.</param>
public sealed record VolumePlace(ReplicaMember? Member, ServedReplica? Local, ReplicaPeerOptions? Peer);

/// <summary>One attachment of a volume to this node.</summary>
public sealed record ClusterVolumeOptions
{
    /// <summary>The volume.</summary>
    public required VolumeId Volume { get; init; }

    /// <summary>Identifies this process as a writer.</summary>
    public required Writer Writer { get; init; }

    /// <summary>
    /// Nonce of an earlier writer process that is known to be dead, so that replicas need not wait for its
    /// lease; 0 for none.
    /// </summary>
    public ulong Former { get; init; }

    /// <summary>Whether every write is completed only when it is on stable media of a quorum.</summary>
    public bool AcknowledgesDurable { get; init; }

    /// <summary>What happens while too few replicas are reachable.</summary>
    public QuorumLoss OnQuorumLoss { get; init; }

    /// <summary>
    /// For a host that outlives this node: whether former writers may have acknowledged writes to it that are
    /// not flushed. Such a host must be fenced before a recovery loses any, because the next writer could not
    /// tell. So this one stops first, with <see cref="VolumeTarget.HasLostWrites"/>. Called on the loop.
    /// </summary>
    public Func<bool>? HasRemoteHostWritten { get; init; }

    /// <summary>
    /// The newest configuration in the cluster metadata; its voting replicas are indexes into
    /// <see cref="Places"/>.
    /// </summary>
    public required VolumeConfiguration Configuration { get; init; }

    /// <summary>The places in use: 1 to 14; more than 7 only during a membership change.</summary>
    public required IReadOnlyList<VolumePlace> Places { get; init; }

    /// <summary>Size in bytes in that configuration.</summary>
    public required long SizeBytes { get; init; }

    /// <summary>Logical block in bytes.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>Whether its physical block is 4 KiB even if its logical one is smaller.</summary>
    public bool AnnouncesPages { get; init; }

    /// <summary>
    /// Gets an epoch for each attempt from the cluster metadata, above the argument and all earlier ones.
    /// Called on the thread pool, and retried after an IOException, a TimeoutException or an
    /// InvalidOperationException.
    /// </summary>
    public required Func<Epoch, Task<Epoch>> NextEpoch { get; init; }

    /// <summary>The metadata log; without it, no replica is ever excluded.</summary>
    public IVolumeLog? Log { get; init; }

    /// <summary>How long the writer waits before it changes the group.</summary>
    public DegradeTimes DegradeTimes { get; init; } = new();

    /// <summary>Shared by the volumes whose bulk writes yield to each other's commits.</summary>
    public Contention Contention { get; init; } = new();

    /// <summary>How long a short write may wait before it is sent to a spare replica.</summary>
    public TimeSpan BatchDelay { get; init; }

    /// <summary>What the window grows from while a replica pauses; null if it never does.</summary>
    public BacklogBudget? Backlog { get; init; }

    /// <summary>Lease in milliseconds.</summary>
    public int LeaseMs { get; init; } = 2000;

    /// <summary>Maximum concurrent host requests.</summary>
    public int MaxRequests { get; init; } = 256;

    /// <summary>The interval of the timer that checks timeouts.</summary>
    public TimeSpan Tick { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>Longest time an orderly stop takes to finish what the host has asked for.</summary>
    public TimeSpan StopLimit { get; init; } = TimeSpan.FromSeconds(20);
}

/// <summary>The reported status of one place of an attached volume.</summary>
/// <param name="Address">Its address; null for a local replica.</param>
/// <param name="Problem">The last session failure; null if all is well.</param>
/// <param name="Damage">Data corruption known to the writer; null for none.</param>
public sealed record VolumePlaceStatus(
    int Place, ReplicaStage Stage, string? Address, string? Problem, string? Damage)
{
    /// <summary>
    /// Whether the volume can use it despite missing regions: it counts for the regions that it has.
    /// </summary>
    public bool CountsWhereWhole { get; init; }

    /// <summary>Its missing regions of 1 MiB; null if nothing is being copied to it.</summary>
    public int? MissingRegions { get; init; }

    /// <summary>The regions that its resync has skipped as holes; null likewise.</summary>
    public int? SkippedRegions { get; init; }

    /// <summary>The recent resync rate; null if unknown.</summary>
    public long? CopiedBytesPerSecond { get; init; }

    /// <summary>
    /// What its link carried when it left the stream because that link was full; null unless that has
    /// happened in the last minute.
    /// </summary>
    public long? SlowLinkBytesPerSecond { get; init; }
}
