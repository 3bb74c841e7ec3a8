using Ublk.Replication.Store;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Replica;

/// <summary>Settings of one replica.</summary>
public sealed record ReplicaOptions
{
    /// <summary>The volume.</summary>
    public required VolumeId Volume { get; init; }

    /// <summary>Logical block in bytes: what the image's store writes atomically.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>
    /// Operations that may be in flight at once, a power of two up to
    /// <see cref="StoreFormat.MaxOutOfOrder"/>; not fewer than a writer's window has.
    /// </summary>
    public int MaxOperations { get; init; } = 4096;

    /// <summary>Maximum of concurrent image operations, up to 512; others wait.</summary>
    public int MaxImageOperations { get; init; } = 256;

    /// <summary>Sessions at once; another one is refused.</summary>
    public int MaxSessions { get; init; } = 32;

    /// <summary>Reads for peers in flight at once; others wait.</summary>
    public int MaxReads { get; init; } = 64;

    /// <summary>
    /// Maximum of queued peer reads, so that requests cannot exhaust memory. Higher than the requests and
    /// regions that one writer has in flight. A session that exceeds it is closed.
    /// </summary>
    public int MaxWaitingReads { get; init; } = 8192;

    /// <summary>Maximum of reconcile pieces written at once; others wait in their receive buffers.</summary>
    public int MaxCopies { get; init; } = 64;

    /// <summary>
    /// Margin for clock drift between two nodes, added to every grant, in 1/1024 of the grant.
    /// </summary>
    public int DriftPer1024 { get; init; } = 16;

    /// <summary>
    /// Longest time to drain what was accepted before a claim, in nanoseconds; then the replica has failed.
    /// </summary>
    public long DrainLimitNs { get; init; } = 30_000_000_000;

    /// <summary>
    /// After this idle time, in nanoseconds, intents are cleared, so that a power cut does not void the
    /// replica.
    /// </summary>
    public long IdleNs { get; init; } = 2_000_000_000;

    /// <summary>
    /// Whether the last promised writer is proved dead: it was a former process of this node. Its grants are
    /// void, so the first promise need not wait for them. Grants to earlier writers still hold.
    /// </summary>
    public bool FormerGrantsAreVoid { get; init; }

    /// <summary>Bounds of intents.</summary>
    public IntentPolicyOptions Intents { get; init; } = new();
}
