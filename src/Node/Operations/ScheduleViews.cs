using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>Shows a volume's schedules and backups as the admin API has them.</summary>
internal static class ScheduleViews
{
    /// <summary>Adds to a view what its record says about schedules and backups.</summary>
    public static VolumeView WithSchedules(this VolumeView view, VolumeRecord volume, ClusterState state) =>
        volume is { SnapshotSchedule: null, BackupSchedule: null, Backups: null } ? view
        : view with
        {
            SnapshotSchedule = volume.SnapshotSchedule is { } snapshots
                ? new(snapshots.Hourly, snapshots.Daily, snapshots.Weekly) : null,
            BackupSchedule = volume.BackupSchedule is { } backups ? SettingsOf(backups, state) : null,
            LastBackup = OutcomeOf(volume.Backups?.LastGood, isTrial: false),
            LastBackupFailure = OutcomeOf(volume.Backups?.LastFailure, isTrial: false),
            LastTrialRestore = OutcomeOf(volume.Backups?.LastTrial, isTrial: true),
        };

    /// <summary>Adds to a view what is known of its snapshots, and of the contents that it is getting.</summary>
    public static VolumeView WithSnapshots(this VolumeView view, VolumeRecord volume, ObservedCluster observed)
    {
        ClusterState state = observed.State;
        SnapshotRecord[] all = [.. volume.Snapshots];
        int lost = all.Count(one => !one.CopiesIn(state).Any());
        return all.Length == 0 && volume.IsComplete ? view : view with
        {
            FilledBytes = volume.IsComplete ? null : observed.AttachmentOf(volume)?.FilledBytes,
            Restore = volume.Restore is not { } restore ? null : new RestoreView(
                restore.Title,
                state.Jobs.LastOrDefault(job => job.Steps.Contains(new(JobStepKind.Restore, volume.Id)))?.Id,
                restore.Undo, restore.Problem),
            Snapshots = all.Length == 0 ? null : new SnapshotSummary(
                all.Length, all.Count(one => !one.IsSafe(state, volume)) - lost, lost, all[^1].TakenAt,
                volume.Replicas.Sum(replica => observed.StatusOf(volume, replica)?.SnapshotBytes ?? 0)),
        };
    }

    private static BackupScheduleSettings SettingsOf(BackupScheduleRecord schedule, ClusterState state) =>
        new()
        {
            Repository = schedule.Repository,
            At = $"{schedule.MinuteOfDay / 60:00}:{schedule.MinuteOfDay % 60:00}",
            Node = ScheduleRules.NodeNameOf(schedule, state),
            IsStranded = ScheduleRules.IsStranded(schedule, state) ? true : null,
            KeepLast = schedule.Keep?.Last ?? 0,
            KeepDaily = schedule.Keep?.Daily ?? 0,
            KeepWeekly = schedule.Keep?.Weekly ?? 0,
            KeepMonthly = schedule.Keep?.Monthly ?? 0,
            TrialRestore = schedule.Trial is not null,
            KeyFile = schedule.Trial?.RestoreKeyFile,
            CheckProgram = schedule.Trial?.CheckProgram,
            Scratch = schedule.Trial?.Scratch,
            NamingKeyFile = schedule.NamingKeyFile,
            CredentialsFile = schedule.CredentialsFile,
            Freeze = schedule.Freezes,
        };

    private static BackupOutcome? OutcomeOf(BackupResultRecord? result, bool isTrial) => result is null ? null
        : new BackupOutcome
        {
            Repository = result.Repository, IsTrial = isTrial, Backup = result.Id, Problem = result.Problem,
            At = DateTimeOffset.FromUnixTimeMilliseconds(result.AtMs),
        };
}
