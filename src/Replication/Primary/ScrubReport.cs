using Ublk.Replication.State;

namespace Ublk.Replication.Primary;

/// <summary>How fast a scrub goes.</summary>
public sealed record ScrubOptions
{
    /// <summary>
    /// Regions that are compared at once, 1 or more; writes to a region wait while it is read.
    /// </summary>
    public int RegionsAtOnce { get; init; } = 2;

    /// <summary>Shortest time from the beginning of one region to that of the next, in nanoseconds.</summary>
    public long IntervalNs { get; init; }

    /// <summary>Replicas with known damage. They lose a tie.</summary>
    public ReplicaMask Suspects { get; init; }

    /// <summary>Replicas that may have copied known damage. They do not vote.</summary>
    public ReplicaMask Copies { get; init; }

    /// <summary>Once it returns true, no further region is begun.</summary>
    public Func<bool>? IsStopped { get; init; }
}

/// <summary>What became of blocks that differed.</summary>
public enum ScrubOutcome : byte
{
    /// <summary>What most replicas have was written again; all have it now.</summary>
    Repaired,
    /// <summary>No content is on more than half of the replicas, so the correct one is unknown.</summary>
    NoMajority,
    /// <summary>The repair failed, or the blocks still differed afterwards.</summary>
    NotRepaired,
}

/// <summary>Blocks that differed between replicas.</summary>
/// <param name="OffsetBytes">Start, a multiple of 4 KiB.</param>
/// <param name="Replicas">The replicas with wrong data; without a majority, all compared ones.</param>
public readonly record struct ScrubDifference(
    long OffsetBytes, long LengthBytes, ReplicaMask Replicas, ScrubOutcome Outcome)
{
    /// <summary>The outcome in an operator's words.</summary>
    public string DescribeOutcome() => Outcome switch
    {
        ScrubOutcome.Repaired => "repaired from the others",
        ScrubOutcome.NoMajority => "no majority of replicas agrees, so nothing was changed",
        _ => "could not be repaired",
    };
}

/// <summary>What a scrub has seen so far.</summary>
public sealed record ScrubReport
{
    /// <summary>Regions of 1 MiB that were compared, or are holes on all replicas.</summary>
    public long RegionsCompared { get; init; }

    /// <summary>Regions skipped because fewer than two replicas were in sync, or they were busy.</summary>
    public long RegionsNotCompared { get; init; }

    /// <summary>Replicas of the volume that were absent from at least one comparison.</summary>
    public ReplicaMask Absent { get; init; }

    /// <summary>Blocks of 4 KiB that differed and were repaired.</summary>
    public long BlocksRepaired { get; init; }

    /// <summary>Blocks that still differ.</summary>
    public long BlocksNotRepaired { get; init; }

    /// <summary>Whether the scrub was stopped, or the volume stopped serving before its end.</summary>
    public bool IsBrokenOff { get; init; }
}
