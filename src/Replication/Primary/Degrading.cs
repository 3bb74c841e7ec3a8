using Ublk.Replication.State;

namespace Ublk.Replication.Primary;

/// <summary>
/// What the cluster metadata lets a writer do about absent replicas (docs/internals/replication.md, section
/// 12).
/// </summary>
public sealed record Degrading
{
    /// <summary>The group changes only when an operator says so.</summary>
    public static Degrading Never { get; } = new();

    /// <summary>Whether survivors may go on without the consent of the others.</summary>
    public bool MayExclude { get; init; }

    /// <summary>Whether absent replicas leave the group by a joint step, while W others are there.</summary>
    public bool MayShrink { get; init; }

    /// <summary>The group with its excluded replicas; null if none is excluded.</summary>
    public ReplicaGroup? Wanted { get; init; }

    /// <summary>Replicas whose absence is planned.</summary>
    public ReplicaMask Leaving { get; init; }
}

/// <summary>How long a writer waits before it changes the group, in nanoseconds.</summary>
public sealed record DegradeTimes
{
    /// <summary>The times after a failover, when the former host has been waited for already.</summary>
    public static DegradeTimes AfterFailover { get; } = new() { ConnectNs = 1_000_000_000 };

    /// <summary>
    /// How long a needed replica may be silent before the epoch ends: three heartbeats, which also outlasts
    /// the restart of a daemon.
    /// </summary>
    public long SilenceNs { get; init; } = 1_500_000_000;

    /// <summary>How long a candidate waits for a replica to connect; a busy host takes seconds.</summary>
    public long ConnectNs { get; init; } = 5_000_000_000;

    /// <summary>How long a spare replica is absent before it leaves, and in sync before it returns.</summary>
    public long SteadyNs { get; init; } = 10_000_000_000;

    /// <summary>How long writes that would fail without a quorum wait for an exclusion.</summary>
    public long PatienceNs { get; init; } = 10_000_000_000;
}

/// <summary>What an attempt has learnt of the replicas that ended it, for the next attempt.</summary>
/// <param name="Silent">They have been waited for already.</param>
/// <param name="Failing">They answer, but their disks fail or hang, and would end the next one too.</param>
public readonly record struct Suspects(ReplicaMask Silent, ReplicaMask Failing);
