using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Snapshots.Scheduling;

/// <summary>Decides which volumes a node backs up at one moment, and prunes together. No I/O.</summary>
internal static class BackupGroups
{
    /// <summary>The schedules that a node runs, for each volume that can be backed up.</summary>
    public static IEnumerable<ScheduledBackup> OfNode(ClusterState state, uint node) => state.Volumes
        .Where(ScheduleLoop.IsUsable).SelectMany(volume => volume.ScheduledBackups(state))
        .Where(one => one.Schedule.Node == node);

    /// <summary>
    /// The groups whose schedules have the same repository and retention as a volume's, its own group first.
    /// A group is the volumes that a schedule names, or else those of one service, or else one volume.
    /// </summary>
    public static ScheduledBackup[][] Beside(ScheduledBackup first, ClusterState state) =>
    [
        .. OfNode(state, first.Schedule.Node).Where(one => WorkOf(one.Schedule) == WorkOf(first.Schedule))
            .GroupBy(one => KeyOf(one, state)).OrderBy(group => group.Key != KeyOf(first, state))
            .Select(group => group.ToArray()),
    ];

    /// <summary>
    /// Joins the groups of each named schedule that are cut at one moment. They stay apart in the repository,
    /// so that no deleted volume keeps the others' old backups.
    /// </summary>
    public static IEnumerable<ScheduledBackup[][]> ByMoment(IEnumerable<ScheduledBackup[]> groups) => groups
        .GroupBy(group => group[0].Schedule.Name ?? $"own {group[0].Volume.Id}", StringComparer.Ordinal)
        .SelectMany(schedule => Moments.Of(schedule, one => one.Volume));

    // What a run and a prune get from a schedule, apart from its name.
    private static BackupScheduleRecord WorkOf(BackupScheduleRecord schedule) =>
        schedule with { Name = null, MinuteOfDay = 0, SinceMs = 0, Trial = null };

    private static (string? Schedule, string Group) KeyOf(ScheduledBackup one, ClusterState state)
    {
        string? name = one.Schedule.Name;
        string[] named =
        [
            .. from schedule in state.Schedules
               where schedule.Is(name ?? "", isOfBackups: true)
               from id in schedule.Volumes
               where state.VolumeWithId(id) is not null
               select id,
        ];
        if (named.Length is > 1 and <= SnapshotRequest.MaxVolumes &&
            named.Contains(one.Volume.Id, StringComparer.Ordinal))
        {
            return (name, "named");
        }

        return (name, state.ServiceOf(one.Volume.Name) is { } its ? $"service {its.Name}" : one.Volume.Id);
    }
}
