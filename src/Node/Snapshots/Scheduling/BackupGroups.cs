using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>
/// Decides which volumes a node backs up at one moment, and which it prunes together. Each volume stands for
/// one of its schedules (<see cref="NamedSchedules.ByBackupSchedule"/>). No I/O.
/// </summary>
internal static class BackupGroups
{
    /// <summary>Each volume that can be backed up, once for each of its schedules that a node runs.</summary>
    public static IEnumerable<VolumeRecord> OfNode(ClusterState state, uint node) =>
        from volume in state.Volumes
        where ScheduleLoop.IsUsable(volume)
        from scheduled in volume.ByBackupSchedule(state)
        where scheduled.BackupSchedule!.Node == node
        select scheduled;

    /// <summary>
    /// The groups whose schedules have the same repository and retention as a volume's, its own group first.
    /// A group is the volumes that a schedule names, or else those of one service, or else one volume.
    /// </summary>
    public static VolumeRecord[][] Beside(VolumeRecord first, ClusterState state)
    {
        BackupScheduleRecord schedule = first.BackupSchedule!;
        return
        [
            .. OfNode(state, schedule.Node).Where(one => WorkOf(one.BackupSchedule!) == WorkOf(schedule))
                .GroupBy(one => (one.BackupSchedule!.Name, KeyOf(one, state)))
                .OrderBy(group => group.Key != (schedule.Name, KeyOf(first, state)))
                .Select(group => group.ToArray()),
        ];
    }

    /// <summary>
    /// Joins the groups of each named schedule that are cut at one moment: all, or if they are too many,
    /// those of one host. They stay apart in the repository, so that no deleted volume keeps the others' old
    /// backups.
    /// </summary>
    public static IEnumerable<VolumeRecord[][]> ByMoment(IEnumerable<VolumeRecord[]> groups) =>
        groups.GroupBy(group => (group[0].BackupSchedule!.Name, OwnerOf(group))).SelectMany(
            schedule => Fits(schedule) ? Portions(schedule)
                : schedule.GroupBy(HostOf, StringComparer.Ordinal).SelectMany(Portions));

    private static string? OwnerOf(VolumeRecord[] group) =>
        group[0].BackupSchedule!.Name is null ? group[0].Id : null;

    private static string HostOf(VolumeRecord[] group) =>
        group[0].Attachment is { IsTemporary: false } now ? $"node {now.Node}" : group[0].Id;

    private static bool Fits(IEnumerable<VolumeRecord[]> groups) =>
        groups.Sum(group => group.Length) <= SnapshotRequest.MaxVolumes;

    // The disks of one guest have similar names, and so mostly stay together.
    private static List<VolumeRecord[][]> Portions(IEnumerable<VolumeRecord[]> groups)
    {
        List<VolumeRecord[][]> portions = [];
        foreach (VolumeRecord[] group in groups.OrderBy(group => group[0].Name, StringComparer.Ordinal))
        {
            if (portions is [.., var last] && Fits(last.Append(group)))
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

    // What the commands of a run and a prune get from a schedule, apart from its name.
    private static BackupScheduleRecord WorkOf(BackupScheduleRecord schedule) =>
        schedule with { Name = null, MinuteOfDay = 0, SinceMs = 0, Trial = null };

    private static string KeyOf(VolumeRecord volume, ClusterState state)
    {
        string[] named =
        [
            .. from schedule in state.Schedules
               where schedule.Is(volume.BackupSchedule!.Name ?? "", isOfBackups: true)
               from id in schedule.Volumes
               where state.VolumeWithId(id) is not null
               select id,
        ];
        if (named.Length is > 1 and <= SnapshotRequest.MaxVolumes &&
            named.Contains(volume.Id, StringComparer.Ordinal))
        {
            return "named";
        }

        return state.ServiceOf(volume.Name) is { } service ? $"service {service.Name}" : volume.Id;
    }
}
