using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>Shows a volume's schedules and backups as the admin API has them.</summary>
internal static class ScheduleViews
{
    /// <summary>Adds to a view what its record says about schedules and backups.</summary>
    public static VolumeView WithSchedules(
        this VolumeView view, VolumeRecord volume, ClusterState state, DateTimeOffset now) =>
        volume is { SnapshotSchedule: null, BackupSchedule: null, Backups: null } && state.Schedules is []
            ? view
        : view with
        {
            SnapshotSchedule = SettingsOf(volume.SnapshotSchedule),
            Schedules = state.Schedules.Where(one => one.AppliesTo(volume))
                .Select(one => ViewOf(one, state) with
            {
                LastRun = one.Backups is null ? null
                    : OutcomeOf(volume.NamedBackups?.GetValueOrDefault(one.Name)?.LastRun, isTrial: false),
            }).ToArray() is [_, ..] named ? named : null,
            BackupSchedule = volume.BackupSchedule is { } backups ? SettingsOf(backups, state) : null,
            ScheduledBackups = volume.ScheduledBackups(state) is [_, ..] each
                ? [.. each.Select(one => BackupResultsOf(one, now))] : null,
            LastBackup = OutcomeOf(volume.Backups?.UnlessLost(volume.Backups.LastGood), isTrial: false),
            LastBackupFailure = OutcomeOf(volume.Backups?.LastFailure, isTrial: false),
            DamagedBackups = volume.DamagedBackups(volume.ScheduledBackups(state)).ToArray()
                is [_, ..] damaged ? [.. damaged.Select(one => OutcomeOf(one, isTrial: false)!)] : null,
            LastTrialRestore = OutcomeOf(volume.Backups?.LastTrial, isTrial: true),
        };

    /// <summary>
    /// Adds to a view what is known of its snapshots, and of the contents that it is getting.
    /// </summary>
    public static VolumeView WithSnapshots(
        this VolumeView view, VolumeRecord volume, ObservedCluster observed, DateTimeOffset now)
    {
        ClusterState state = observed.State;
        if (ResultsOf(volume, observed, now) is { } scheduled)
        {
            view = view with { ScheduledSnapshots = scheduled };
        }

        SnapshotRecord[] all = [.. volume.Snapshots];
        int lost = all.Count(one => !one.CopiesIn(state).Any());
        return all.Length == 0 && volume.Unavailability is null ? view : view with
        {
            FilledBytes = volume.Unavailability is null ? null : observed.AttachmentOf(volume)?.FilledBytes,
            Restore = volume.Restore is not { } restore ? null : new RestoreView(
                restore.Title,
                state.Jobs.LastOrDefault(job => job.Steps.Contains(new(JobStepKind.Restore, volume.Id)))?.Id,
                restore.Undo, restore.Problem) { IsOfBackup = restore.IsOfBackup ? true : null },
            Snapshots = all.Length == 0 ? null : new SnapshotSummary(
                all.Length, all.Count(one => !one.IsSafe(state, volume, observed.ReachesDiskOf)) - lost,
                lost, all[^1].TakenAt,
                volume.Replicas.Sum(replica => observed.StatusOf(volume, replica)?.SnapshotBytes ?? 0))
            {
                Damaged = Given(all.Count(volume.IsDamaged)),
            },
        };
    }

    /// <summary>A named schedule, without the volumes that were deleted.</summary>
    public static NamedSchedule ViewOf(ScheduleRecord schedule, ClusterState state) => new()
    {
        Name = schedule.Name, Selector = schedule.Selector, Snapshots = SettingsOf(schedule.Snapshots),
        Volumes = [.. schedule.Volumes.Select(id => state.VolumeWithId(id)?.Name).OfType<string>()],
        Backups = schedule.Backups is { } backups ? SettingsOf(backups, state) : null,
    };

    private static ScheduledBackupsView BackupResultsOf(ScheduledBackup one, DateTimeOffset now) =>
        new(one.Schedule.Repository, one.IsOverdue(now.ToUnixTimeMilliseconds()))
        {
            Schedule = one.Schedule.Name,
            LastBackup = OutcomeOf(one.LastGood, isTrial: false),
            LastFailure = OutcomeOf(one.LastFailure, isTrial: false),
            LastTrialRestore = OutcomeOf(one.LastTrial, isTrial: true),
        };

    private static int? Given(int? count) => count > 0 ? count : null;

    private static SnapshotScheduleSettings? SettingsOf(SnapshotScheduleRecord? schedule) =>
        schedule is null ? null
        : new(schedule.Hourly, schedule.Daily, schedule.Weekly)
        {
            Monthly = Given(schedule.Monthly), Yearly = Given(schedule.Yearly),
        };

    private static BackupScheduleSettings SettingsOf(BackupScheduleRecord schedule, ClusterState state) =>
        new()
        {
            Repository = schedule.Repository,
            At = $"{schedule.MinuteOfDay / 60:00}:{schedule.MinuteOfDay % 60:00}",
            Node = ScheduleRules.NodeNameOf(schedule, state),
            IsStranded = ScheduleRules.IsStranded(schedule, state) ? true : null,
            Every = schedule.Every,
            TimeZone = schedule.TimeZone,
            LimitBytesPerSecond = schedule.BytesPerSecond,
            KeepHourly = Given(schedule.Keep?.Hourly),
            KeepYearly = Given(schedule.Keep?.Yearly),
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
            At = DateTimeOffset.FromUnixTimeMilliseconds(result.AtMs), DataBytes = result.DataBytes,
        };

    // It needs nothing that the scheduler remembers, so each node and each new leader says the same.
    private static ScheduledSnapshotsView? ResultsOf(
        VolumeRecord volume, ObservedCluster observed, DateTimeOffset now)
    {
        if (volume is not { Standing: VolumeStanding.Ready, Unavailability: null } ||
            volume.RetentionRules(observed.State) is not [_, ..] rules)
        {
            return null;
        }

        var timetable = new SnapshotTimetable(
            rules, ScheduledSnapshot.Among(volume.Snapshots.Where(one => one.CopiesIn(observed.State).Any())),
            now);
        var copies = new FullCopies(volume, observed);
        SnapshotFit? fit = copies.OfImages();
        bool isCramped =
            2 * fit?.Count < timetable.Wanted && 2 * copies.OfExisting()?.Count < timetable.Wanted;
        return new ScheduledSnapshotsView(timetable.All.Count, timetable.Wanted, timetable.IsOverdue)
        {
            NewestAt = timetable.All is [.., var newest] ? newest.At : null,
            Fit = fit,
            Shortfall = rules.Select(rule => LossOf(rule, timetable)).OfType<string>().FirstOrDefault() ??
                (isCramped ? $"fewer than half of the {timetable.Wanted} fit" : null),
        };
    }

    private static string? LossOf(RetentionRule rule, SnapshotTimetable timetable)
    {
        (int held, int expected) = (timetable.HeldBy(rule).Count(), timetable.ExpectedBy(rule));
        return 2 * held >= expected ? null
            : $"{(rule.Schedule is "" ? "its own schedule" : $"schedule {rule.Schedule}")} has a snapshot " +
                $"of only {held} of the last {Phrase.Count(expected, ValueWords.Of(rule.Period))}; the " +
                "others were dropped for lack of space, or deleted";
    }
}
