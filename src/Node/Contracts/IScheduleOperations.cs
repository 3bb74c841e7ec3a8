namespace Ublk.Node.Contracts;

/// <summary>
/// Keeps the schedules of volumes, and how their backups went. It fails like
/// <see cref="IClusterOperations"/>.
/// </summary>
internal interface IScheduleOperations
{
    /// <summary>Replaces a volume's snapshot schedule; null clears it.</summary>
    Task<VolumeView> ScheduleSnapshotsAsync(
        string volume, SnapshotScheduleSettings? schedule, CancellationToken cancellationToken);

    /// <summary>Replaces a volume's backup schedule; null clears it.</summary>
    Task<VolumeView> ScheduleBackupsAsync(
        string volume, BackupScheduleSettings? schedule, CancellationToken cancellationToken);

    /// <summary>Records how a backup or a trial restore has ended, scheduled or not.</summary>
    Task<VolumeView> RecordBackupAsync(
        string volume, BackupOutcome result, CancellationToken cancellationToken);
}
