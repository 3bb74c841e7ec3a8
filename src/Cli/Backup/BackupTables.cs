using Ublk.Cli.Snapshot;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Backup;

/// <summary>Prints the results of backups, for each volume and schedule.</summary>
internal static class BackupTables
{
    /// <summary>The last good backup in each repository that the cluster knows of.</summary>
    public static IEnumerable<BackupOutcome> GoodOnesOf(VolumeView volume) =>
        ResultsOf(volume).Select(one => one.Results.LastBackup).OfType<BackupOutcome>();

    /// <summary>The rows of 'volume show' and 'backup schedule show'.</summary>
    public static void Rows(VolumeView volume, Output output)
    {
        foreach ((ScheduledBackupsView one, _) in ResultsOf(volume))
        {
            string of = one.Schedule is { } name ? $"of schedule {name}: " : "";
            output.Row("last backup", of +
                (one.LastBackup is { } good ? Describe(good) : $"none yet in {one.Repository}") +
                (one.IsOverdue ? "; OVERDUE" : ""));
            if (one.LastFailure is { } failure)
            {
                output.Row("failed backup", of + Describe(failure));
            }

            if (one.LastTrialRestore is { } trial)
            {
                output.Row("trial restore", of + Describe(trial));
            }
        }

        foreach (BackupOutcome damaged in volume.DamagedBackups ?? [])
        {
            output.Row("damaged backup", $"{damaged.Backup} in {damaged.Repository}");
        }
    }

    /// <summary>The table of 'status'; nothing in a cluster that makes no backups.</summary>
    public static void Status(IReadOnlyList<VolumeView> volumes, IReadOnlyList<NodeView> nodes, Output output)
    {
        if (!volumes.Any(volume => ResultsOf(volume).Any()))
        {
            return;
        }

        output.Say("");
        output.Table(
            ["VOLUME", "LAST GOOD BACKUP", "TRIAL RESTORE", "SCHEDULE", "REPOSITORY"],
            volumes.SelectMany(volume => ResultsOf(volume)
                .Select(one => Cells(volume, one.Results, one.Schedule))
                .DefaultIfEmpty([volume.Name, "never", "-", "-", "-"])));
        Warnings(volumes, nodes, output);
    }

    /// <summary>A line for each reason why schedules do not give what they promise.</summary>
    public static void Warnings(
        IReadOnlyList<VolumeView> volumes, IReadOnlyList<NodeView> nodes, Output output)
    {
        foreach (string notice in ScheduleNotice.Of(volumes, nodes))
        {
            output.Say(notice);
        }

        var all = volumes.SelectMany(ResultsOf, (volume, one) => (volume.Name, one.Results)).ToArray();
        void SayOnce(
            Func<ScheduledBackupsView, string?> problem,
            Func<string, (string Name, ScheduledBackupsView Results), string> line)
        {
            foreach (var same in all.GroupBy(one => (one.Results.Schedule, Problem: problem(one.Results)))
                .Where(group => group.Key.Problem is not null))
            {
                string what = Phrase.Some([.. same.Select(one => one.Name)], most: 3) +
                    (same.Key.Schedule is { } name ? $" from schedule {name}" : "");
                output.Say(line(what, same.First()));
            }
        }

        SayOnce(one => one.LastFailure?.Problem, (what, first) =>
            $"the last backup of {what} failed at {first.Results.LastFailure!.At:u}: " +
            first.Results.LastFailure.Problem);
        SayOnce(one => one.LastTrialRestore?.Problem, (what, first) =>
            $"the last trial restore of {what} failed at {first.Results.LastTrialRestore!.At:u}: " +
            first.Results.LastTrialRestore.Problem);
        SayOnce(one => one.IsOverdue ? "overdue" : null, (what, first) =>
            $"the backup of {what} is overdue; see 'qublk volume explain {first.Name}'");
    }

    public static string Describe(BackupOutcome outcome) =>
        $"{outcome.At:u}, {(outcome.Backup is { } backup ? $"{backup} in" : "to")} {outcome.Repository}" +
        (outcome.Problem is { } problem ? $", failed: {problem}" : "");

    private static string[] Cells(
        VolumeView volume, ScheduledBackupsView one, BackupScheduleSettings? schedule) =>
    [
        volume.Name,
        (one.LastBackup is { } good ? $"{good.At:u}" : "never") + (one.IsOverdue ? " OVERDUE" : ""),
        one.LastTrialRestore is { } trial ? $"{trial.At:u}{(trial.Problem is null ? "" : " failed")}" : "-",
        (one.Schedule is { } name ? $"{name}: " : "") + schedule switch
        {
            null => "-",
            { IsStranded: true } => "STOPPED",
            { Every: null } => $"{schedule.At} {schedule.TimeZone ?? "UTC"} on {schedule.Node}",
            _ => $"{SnapshotTables.When(schedule)} on {schedule.Node}",
        },
        one.Repository,
    ];

    // One entry for each schedule, and one without a schedule for each other repository of a last result.
    private static IEnumerable<(ScheduledBackupsView Results, BackupScheduleSettings? Schedule)> ResultsOf(
        VolumeView volume)
    {
        NamedSchedule[] schedules = volume.BackupSchedules();
        foreach (ScheduledBackupsView own in volume.ScheduledBackups ?? [])
        {
            yield return (own, Array.Find(schedules, one => one.Name == own.Schedule)?.Backups);
        }

        BackupOutcome?[] results = [volume.LastBackup, volume.LastBackupFailure, volume.LastTrialRestore];
        foreach (string repository in results.OfType<BackupOutcome>().Select(one => one.Repository)
            .Except(schedules.Select(one => one.Backups!.Repository), StringComparer.Ordinal))
        {
            yield return (LastIn(volume, repository), null);
        }
    }

    private static ScheduledBackupsView LastIn(VolumeView volume, string repository)
    {
        BackupOutcome? There(BackupOutcome? result) => result?.Repository == repository ? result : null;
        return new ScheduledBackupsView(repository, IsOverdue: false)
        {
            LastBackup = There(volume.LastBackup), LastFailure = There(volume.LastBackupFailure),
            LastTrialRestore = There(volume.LastTrialRestore),
        };
    }
}
