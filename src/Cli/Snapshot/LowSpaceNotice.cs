using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Disks;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Cli.Snapshot;

/// <summary>Warns of disks that fill up, and names the snapshots whose deletion would help.</summary>
internal static class LowSpaceNotice
{
    private const int MaxNamed = 5;

    /// <summary>The notices; the snapshots are asked for only if a disk needs one.</summary>
    public static async Task<string[]> OfAsync(AdminSession session, ClusterView cluster)
    {
        DiskView[] low = [.. cluster.Nodes.SelectMany(node => node.AllDisks()).Where(disk =>
            disk.FreeBytes < Math.Max(disk.TotalBytes / 10, 2 * DiskReserve.ForWrites(disk.TotalBytes)))];
        if (low is [] || session.Output.IsJson || !cluster.Volumes.Any(one => one.Snapshots is not null))
        {
            return [];
        }

        SnapshotsView all = await session.Cluster.CallAsync(SnapshotApi.Snapshots, session.Ended);
        return [.. low.Select(disk => Of(disk, cluster.Volumes, all.Snapshots)).OfType<string>()];
    }

    private static string? Of(
        DiskView disk, IReadOnlyList<VolumeView> volumes, IReadOnlyList<SnapshotView> snapshots)
    {
        var replicas = (
            from volume in volumes
            from replica in volume.Replicas
            where replica.IsOn(disk)
            select (volume.Name, replica.Id)).ToHashSet();
        (SnapshotView View, long Bytes)[] copies =
        [
            .. from snapshot in snapshots
               from copy in snapshot.Copies ?? []
               where replicas.Contains((snapshot.Volume, copy.Replica))
               select (snapshot, copy.OwnBytes ?? 0),
        ];
        if (copies is [])
        {
            return null;
        }

        long floor = DiskReserve.Floor(disk.TotalBytes);
        string notice = $"warning: {disk.Title()} has only {Sizes.Format(disk.FreeBytes)} free, and writes " +
            $"that need space wait below {Sizes.Format(floor)}. Free some space there";
        string[] advice = [.. copies.GroupBy(copy => copy.View.Volume, StringComparer.Ordinal)
            .Select(HelpfulOf).Where(helpful => helpful is not [])
            .OrderByDescending(helpful => helpful.Sum(copy => copy.Bytes)).Take(MaxNamed).Select(Describe)];
        return advice is [] ? $"{notice}; deleting its snapshots would free none"
            : $"{notice}, or delete snapshots that you no longer need:\n  {string.Join("\n  ", advice)}";
    }

    // A clone's space is free only when the older ones, which may share it, are gone too.
    private static (SnapshotView View, long Bytes)[] HelpfulOf(
        IEnumerable<(SnapshotView View, long Bytes)> copies)
    {
        (SnapshotView View, long Bytes)[] oldest = [.. copies.OrderBy(copy => copy.View.TakenAt)];
        return oldest[..(Array.FindLastIndex(oldest, copy => copy.Bytes >= KeptCopy.LeastFreedBytes) + 1)];
    }

    private static string Describe((SnapshotView View, long Bytes)[] copies)
    {
        string[] names = [.. copies.Select(copy => SnapshotTables.NameOf(copy.View))];
        string which = names.Length <= MaxNamed
            ? Phrase.And(names) : $"{names.Length} snapshots from {names[0]} to {names[^1]}";
        return $"{Sizes.Format(copies.Sum(copy => copy.Bytes))} in {which}";
    }
}
