using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>Decides which volumes a schedule cuts at one moment. No I/O.</summary>
internal static class Moments
{
    /// <summary>Joins groups: all, or if they are too many, those of one host. No group is divided.</summary>
    public static IEnumerable<T[][]> Of<T>(IEnumerable<T[]> groups, Func<T, VolumeRecord> volumeOf)
    {
        // The disks of one guest have similar names, and so mostly stay together.
        T[][] all = [.. groups.OrderBy(group => volumeOf(group[0]).Name, StringComparer.Ordinal)];
        return Fit(all) ? [all]
            : all.GroupBy(group => HostOf(volumeOf(group[0])), StringComparer.Ordinal).SelectMany(Portions);
    }

    /// <summary>
    /// Divides volumes so that those of a service or of a named snapshot schedule stay together. One snapshot
    /// serves all schedules of its volume, so these may join each other. The smaller ones come first.
    /// </summary>
    public static IEnumerable<VolumeRecord[]> OfSnapshots(VolumeRecord[] volumes, ClusterState state)
    {
        Dictionary<string, VolumeRecord[]> moments =
            volumes.ToDictionary(one => one.Id, VolumeRecord[] (one) => [one], StringComparer.Ordinal);
        IEnumerable<VolumeRecord[]> services = volumes
            .GroupBy(one => state.ServiceOf(one.Name)?.Name, StringComparer.Ordinal)
            .Where(service => service.Key is not null).Select(service => service.ToArray());
        IEnumerable<VolumeRecord[]> schedules = state.Schedules.Where(one => one.Snapshots is not null)
            .Select(schedule => Array.FindAll(volumes, schedule.AppliesTo))
            .OrderBy(members => members.Length);
        foreach (VolumeRecord[] members in services.Concat(schedules))
        {
            foreach (VolumeRecord[][] groups in
                Of(members.Select(one => moments[one.Id]).Distinct(), one => one))
            {
                VolumeRecord[] joined = [.. groups.SelectMany(group => group)];
                Array.ForEach(joined, one => moments[one.Id] = joined);
            }
        }

        return moments.Values.Distinct();
    }

    private static string HostOf(VolumeRecord volume) =>
        volume.Attachment is { IsTemporary: false } now ? $"node {now.Node}" : volume.Id;

    private static bool Fit<T>(IEnumerable<T[]> groups) =>
        groups.Sum(group => group.Length) <= SnapshotRequest.MaxVolumes;

    private static List<T[][]> Portions<T>(IEnumerable<T[]> groups)
    {
        List<T[][]> portions = [];
        foreach (T[] group in groups)
        {
            if (portions is [.., var last] && Fit(last.Append(group)))
            {
                portions[^1] = [.. last, group];
            }
            else
            {
                portions.Add([group]);
            }
        }

        return portions;
    }
}
