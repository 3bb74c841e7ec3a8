using System.Net;
using static Ublk.ControlPlane.Contracts.PathParameter;

namespace Ublk.ControlPlane.Contracts;

/// <summary>Snapshots, schedules, and the results of backups.</summary>
internal static class SnapshotApi
{
    /// <summary>The snapshots of all volumes</summary>
    /// <value>The snapshots</value>
    public static Endpoint<Nothing, SnapshotsView> Snapshots { get; } = new($"GET /v1/snapshots");

    /// <summary>Take a snapshot of all named volumes at one moment, or of none</summary>
    /// <value>One snapshot for each volume, in the request's order</value>
    public static Endpoint<SnapshotRequest, IReadOnlyList<SnapshotView>> CreateSnapshot { get; } =
        new($"POST /v1/snapshots", SnapshotRules.Checked) { Status = HttpStatusCode.Created };

    /// <summary>The snapshots of a volume</summary>
    /// <value>The snapshots</value>
    public static Endpoint<Nothing, SnapshotsView> VolumeSnapshots { get; } =
        new($"GET /v1/volumes/{VolumeName}/snapshots");

    /// <summary>One snapshot</summary>
    /// <value>The snapshot</value>
    public static Endpoint<Nothing, SnapshotView> Snapshot { get; } =
        new($"GET /v1/volumes/{VolumeName}/snapshots/{SnapshotName}");

    /// <summary>Delete a snapshot</summary>
    /// <value>The snapshot is deleted</value>
    public static Endpoint<Nothing, Nothing> DeleteSnapshot { get; } =
        new($"DELETE /v1/volumes/{VolumeName}/snapshots/{SnapshotName}");

    /// <summary>Keep the snapshot that undoes a rollback until it is deleted</summary>
    /// <value>The snapshot</value>
    public static Endpoint<Nothing, SnapshotView> KeepSnapshot { get; } =
        new($"POST /v1/volumes/{VolumeName}/snapshots/{SnapshotName}/keep");

    /// <summary>Give detached volumes the contents of their snapshots</summary>
    /// <remarks>
    /// It first takes a snapshot of the present, which stays for seven days. The volumes cannot be attached
    /// until the job has ended.
    /// </remarks>
    /// <value>The job</value>
    public static Endpoint<RollbackRequest, JobView> RollBack { get; } =
        new($"POST /v1/rollbacks", SnapshotRules.Checked);

    /// <summary>Replace a volume's snapshot schedule</summary>
    /// <value>The volume</value>
    public static Endpoint<SnapshotScheduleSettings, VolumeView> ScheduleSnapshots { get; } =
        new($"PUT /v1/volumes/{VolumeName}/snapshot-schedule", SnapshotRules.Checked);

    /// <summary>Clear a volume's snapshot schedule</summary>
    /// <value>The volume</value>
    public static Endpoint<Nothing, VolumeView> UnscheduleSnapshots { get; } =
        new($"DELETE /v1/volumes/{VolumeName}/snapshot-schedule");

    /// <summary>Replace a volume's backup schedule</summary>
    /// <remarks>Only over the socket, because it names files and a program on a node.</remarks>
    /// <value>The volume</value>
    public static Endpoint<BackupScheduleSettings, VolumeView> ScheduleBackups { get; } =
        new($"PUT /v1/volumes/{VolumeName}/backup-schedule", SnapshotRules.Checked)
        {
            // The daemon would run a program and write files as root, and no role gives a shell on a node.
            RemoteRefusal = "run the command on the node that will make the backups",
        };

    /// <summary>Clear a volume's backup schedule</summary>
    /// <value>The volume</value>
    public static Endpoint<Nothing, VolumeView> UnscheduleBackups { get; } =
        new($"DELETE /v1/volumes/{VolumeName}/backup-schedule");

    /// <summary>The named schedules of snapshots and of backups</summary>
    /// <value>The schedules</value>
    public static Endpoint<Nothing, IReadOnlyList<NamedSchedule>> Schedules { get; } =
        new($"GET /v1/schedules");

    /// <summary>Create or replace a named snapshot schedule</summary>
    /// <value>The schedule</value>
    public static Endpoint<NamedSchedule, NamedSchedule> SetSnapshotSchedule { get; } =
        new($"PUT /v1/snapshot-schedules/{ScheduleName}",
            one => SnapshotRules.Checked(one, isOfBackups: false));

    /// <summary>Delete a named snapshot schedule</summary>
    /// <value>The schedule is deleted</value>
    public static Endpoint<Nothing, Nothing> DeleteSnapshotSchedule { get; } =
        new($"DELETE /v1/snapshot-schedules/{ScheduleName}");

    /// <summary>Create or replace a named backup schedule</summary>
    /// <remarks>Only over the socket, because it names files and a program on a node.</remarks>
    /// <value>The schedule</value>
    public static Endpoint<NamedSchedule, NamedSchedule> SetBackupSchedule { get; } =
        new($"PUT /v1/backup-schedules/{ScheduleName}", one => SnapshotRules.Checked(one, isOfBackups: true))
        {
            RemoteRefusal = ScheduleBackups.RemoteRefusal,
        };

    /// <summary>Delete a named backup schedule</summary>
    /// <value>The schedule is deleted</value>
    public static Endpoint<Nothing, Nothing> DeleteBackupSchedule { get; } =
        new($"DELETE /v1/backup-schedules/{ScheduleName}");

    /// <summary>Run a backup schedule now</summary>
    /// <remarks>Its node first finishes the backups that it is making.</remarks>
    /// <value>The job</value>
    public static Endpoint<BackupRunRequest, JobView> RunBackupSchedule { get; } =
        new($"POST /v1/backup-runs", SnapshotRules.Checked);

    /// <summary>Record how a backup or a trial restore has ended</summary>
    /// <value>The volume</value>
    public static Endpoint<BackupOutcome, VolumeView> RecordBackup { get; } =
        new($"POST /v1/volumes/{VolumeName}/backup-results", SnapshotRules.Checked);
}
