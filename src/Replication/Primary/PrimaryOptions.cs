using Ublk.Replication.Pacing;
using Ublk.Replication.State;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>The lifecycle stage of a writer.</summary>
public enum PrimaryStage : byte
{
    /// <summary>Asks for promises. Nothing has been changed anywhere.</summary>
    Claiming,
    /// <summary>Has enough claims; sends the configuration and size to replicas that lack them.</summary>
    Configuring,
    /// <summary>Asks which regions differ.</summary>
    Comparing,
    /// <summary>Makes the replicas agree.</summary>
    Reconciling,
    /// <summary>The epoch's start is being recorded.</summary>
    Starting,
    /// <summary>Serves the host.</summary>
    Serving,
    /// <summary>No longer serves: the volume was released, or promised to another writer.</summary>
    Ended,
    /// <summary>
    /// This attempt has failed. Either a higher epoch was promised or a source replica was lost before
    /// serving began, or no replica has some region any more, or only an exclusion lets the volume go on. Try
    /// again with a higher epoch.
    /// </summary>
    Failed,
}

/// <summary>One attachment of a volume: its writer, epoch and replicas.</summary>
public sealed record PrimaryOptions
{
    /// <summary>The volume.</summary>
    public required VolumeId Volume { get; init; }

    /// <summary>Number of the attachment, from the cluster metadata.</summary>
    public required Epoch Epoch { get; init; }

    /// <summary>Identifies this run of the process.</summary>
    public required Writer Writer { get; init; }

    /// <summary>
    /// Nonce of an earlier writer of this node that is known to be dead, 0 for none. Replicas do not wait for
    /// its lease to expire.
    /// </summary>
    public ulong Former { get; init; }

    /// <summary>
    /// A random number, from which a new or imported volume counts its operations. Without it, a mark from
    /// before an import could match the new history.
    /// </summary>
    public ulong Origin { get; init; }

    /// <summary>The attempt fails, and changes no data, if it may lose writes up to this one.</summary>
    internal Store.HistoryPoint MustKeep { get; init; }

    /// <summary>The voting replicas.</summary>
    public required VolumeConfiguration Configuration { get; init; }

    /// <summary>The replica in each place; null for a free place. Non-voters are learners.</summary>
    public required IReadOnlyList<ReplicaMember?> Members { get; init; }

    /// <summary>
    /// Replicas that an operator has declared permanently lost. Recovery does not wait for their claims.
    /// </summary>
    public ReplicaMask GivenUp { get; init; }

    /// <summary>What the metadata allows when the attempt begins.</summary>
    public Degrading Degrading { get; init; } = Degrading.Never;

    /// <summary>How long the writer waits before it changes the group.</summary>
    public DegradeTimes DegradeTimes { get; init; } = new();

    /// <summary>The replicas that have ended the previous attempt.</summary>
    public Suspects Suspects { get; init; }

    /// <summary>Place of the local replica; −1 without one.</summary>
    public int Local { get; init; } = -1;

    /// <summary>Size of the volume in bytes.</summary>
    public required long SizeBytes { get; init; }

    /// <summary>Logical block in bytes.</summary>
    public required int BlockBytes { get; init; }

    /// <summary>Lease in milliseconds.</summary>
    public int LeaseMs { get; init; } = 2000;

    /// <summary>
    /// How long to wait for more claims once there are enough, in nanoseconds. Replicas that reply in time
    /// need no resync.
    /// </summary>
    public long ClaimGraceNs { get; init; } = 200_000_000;

    /// <summary>
    /// Reply timeout while reconciling, in nanoseconds. A replica that exceeds it has a stalled or very slow
    /// disk, and is left behind if the others are enough.
    /// </summary>
    public long AnswerLimitNs { get; init; } = 10_000_000_000;

    /// <summary>Regions that are compared and copied at once while the host has no request.</summary>
    public int RegionsAtOnce { get; init; } = 8;

    /// <summary>
    /// After this many consecutive regions that differ almost entirely, most are copied without a comparison.
    /// </summary>
    public int RewriteStreak { get; init; } = 64;

    /// <summary>Minimum time between two background copies, in nanoseconds; 0 for none.</summary>
    public long CopyIntervalNs { get; init; }

    /// <summary>
    /// Up to this many regions are compared and copied before the volume is served. With more, lagging
    /// replicas are left for a resync if the others are enough.
    /// </summary>
    public int RegionsBeforeServing { get; init; } = 8;

    /// <summary>
    /// The same after an outage has voided all replicas. With more, they are compared while the volume is
    /// served, and a second outage in that time makes the host wait for the comparison.
    /// </summary>
    public int RegionsAfterOutage { get; init; } = 256;

    /// <summary>The network on which resyncs yield to commits; null if they do not.</summary>
    public Contention? Network { get; init; }

    /// <summary>How the volume serves.</summary>
    public VolumeOptions Serving { get; init; } = new();
}
