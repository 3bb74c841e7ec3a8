using Ublk.Common;

namespace Ublk.ControlPlane.Control;

/// <param name="NeededBytes">By how much the free space falls, at most.</param>
/// <param name="RetainedBytes">By how much the snapshots grow.</param>
internal sealed record SpaceCost(long NeededBytes, long RetainedBytes = 0);

/// <summary>The space on a replica's disk, and what some writes would take of it.</summary>
/// <param name="Disk">Names the disk and its node.</param>
/// <param name="ReserveBytes">What is left to the volumes' writes; 0 if the disk has no snapshots.</param>
internal sealed record ReplicaSpace(string Disk, long FreeBytes, long ReserveBytes)
{
    /// <summary>By how much snapshots may grow before a scheduled one goes; null if it has none.</summary>
    public long? UnusedShareBytes { get; init; }

    /// <summary>Whether snapshots share the image's blocks, so that overwriting takes space too.</summary>
    public bool SharesBlocks { get; init; }

    /// <summary>
    /// What a standby's older points take, which give way to its rounds; null unless its points are the only
    /// snapshots on the disk.
    /// </summary>
    public long? OlderPointBytes { get; init; }

    /// <summary>Null if it is not known.</summary>
    public SpaceCost? Cost { get; init; }
}

/// <summary>
/// Decides whether the daemon's own writes fit. They never cost a snapshot, and never fill the disks that
/// their quorum needs. No I/O.
/// </summary>
internal static class SpaceAdmission
{
    // For the writes of others, and the filesystem's own records.
    private const long MarginBytes = 4 << 20;
    private const long LeastGrantBytes = 1 << 20, BlindGrantBytes = 16 << 20, MostGrantBytes = 1 << 30;

    /// <summary>Why a volume's writes do not fit, with the figures; null if they do.</summary>
    /// <param name="replicas">Those of the volume that have answered.</param>
    /// <param name="all">The replicas of all volumes that are written together.</param>
    public static string? ProblemOf(
        IReadOnlyList<ReplicaSpace> replicas, int writeQuorum, IReadOnlyList<ReplicaSpace> all)
    {
        string? Of(ReplicaSpace space) => ProblemOf(space, [.. all.Where(one => one.Disk == space.Disk)]);
        bool hasQuorum = replicas.Count(space => Of(space) is null) >= writeQuorum;
        return replicas.Where(space => space is { ReserveBytes: > 0, OlderPointBytes: null } || !hasQuorum)
            .Select(Of).FirstOrDefault(problem => problem is not null);
    }

    /// <summary>What may be written before the disks are asked again. Others write to them too.</summary>
    public static long GrantOf(IEnumerable<ReplicaSpace> replicas) => replicas
        .Select(AvailableOn).Where(bytes => bytes > 0)
        .Select(bytes => Math.Clamp(bytes / 8, LeastGrantBytes, MostGrantBytes))
        .DefaultIfEmpty(BlindGrantBytes).Min();

    private static long AvailableOn(ReplicaSpace space) =>
        Math.Max(0, space.FreeBytes + (space.OlderPointBytes ?? 0) - space.ReserveBytes - MarginBytes);

    private static string? ProblemOf(ReplicaSpace space, ReplicaSpace[] beside)
    {
        long needed = beside.Sum(one => one.Cost?.NeededBytes ?? 0);
        if (needed > AvailableOn(space))
        {
            return $"there is not enough space on {space.Disk}: up to {Sizes.Format(needed)} are needed, " +
                $"{Sizes.Format(space.FreeBytes)} are free, and " +
                $"{Sizes.Format(space.ReserveBytes + MarginBytes)} must stay free. Free some space there, " +
                "for example by deleting snapshots (see 'qublk snapshot list')";
        }

        long growth = beside.Sum(one => one.Cost?.RetainedBytes ?? 0);
        if (space.UnusedShareBytes is { } unused && growth > unused)
        {
            return $"there is not enough space for snapshots on {space.Disk}: they would grow by " +
                $"{Sizes.Format(growth)}, and beyond {Sizes.Format(unused)} scheduled ones are dropped. " +
                "Delete some (see 'qublk snapshot list'), or raise 'serve --snapshot-room'";
        }

        return null;
    }
}
