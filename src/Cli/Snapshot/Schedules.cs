using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Snapshot;

/// <summary>
/// Schedules of snapshots and of backups, named or not, as one type. A volume's own has no name, and names
/// only that volume.
/// </summary>
internal static class Schedules
{
    /// <summary>Its own schedules, and the named ones that are for it.</summary>
    public static NamedSchedule[] AllSchedules(this VolumeView volume)
    {
        var own = new NamedSchedule { Volumes = [volume.Name] };
        NamedSchedule[] all =
        [
            own with { Snapshots = volume.SnapshotSchedule }, own with { Backups = volume.BackupSchedule },
            .. volume.Schedules ?? [],
        ];
        return Array.FindAll(all, one => one is not { Snapshots: null, Backups: null });
    }

    public static NamedSchedule[] BackupSchedules(this VolumeView volume) =>
        Array.FindAll(volume.AllSchedules(), one => one.Backups is not null);

    /// <summary>Whether setting one would replace the other, if both are for one volume.</summary>
    public static bool IsSameAs(this NamedSchedule one, NamedSchedule other) =>
        one.Name == other.Name && one.Backups is null == other.Backups is null;

    public static Task SetAsync(this AdminSession session, NamedSchedule schedule) => schedule switch
    {
        { Name: { } name } => session.Cluster.CallAsync(
            (schedule.Backups is null ? SnapshotApi.SetSnapshotSchedule : SnapshotApi.SetBackupSchedule)
                .For(name),
            schedule, session.Ended),
        { Backups: { } backups } => session.Cluster.CallAsync(
            SnapshotApi.ScheduleBackups.For(schedule.Volumes![0]), backups, session.Ended),
        _ => session.Cluster.CallAsync(
            SnapshotApi.ScheduleSnapshots.For(schedule.Volumes![0]), schedule.Snapshots!, session.Ended),
    };

    public static Task ClearAsync(this AdminSession session, NamedSchedule schedule)
    {
        bool isOfBackups = schedule.Backups is not null;
        if (schedule.Name is { } name)
        {
            var delete = isOfBackups ? SnapshotApi.DeleteBackupSchedule : SnapshotApi.DeleteSnapshotSchedule;
            return session.Cluster.CallAsync(delete.For(name), session.Ended);
        }

        var clear = isOfBackups ? SnapshotApi.UnscheduleBackups : SnapshotApi.UnscheduleSnapshots;
        return session.Cluster.CallAsync(clear.For(schedule.Volumes![0]), session.Ended);
    }
}
