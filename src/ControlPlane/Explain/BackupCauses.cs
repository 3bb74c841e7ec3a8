using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>A backup schedule that does not give what it promises.</summary>
internal static class BackupCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [For(Overdue), For(NodeAway), For(Failed), For(TrialFailed), Damaged, For(NotEncrypted)];

    private static Cause For(Func<VolumeSituation, ScheduledBackup, IEnumerable<Finding>> cause) => s =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting
            ? [] : s.Facts.Backups.SelectMany(one => cause(s, one));

    private static IEnumerable<Finding> Overdue(VolumeSituation s, ScheduledBackup backup)
    {
        (long nowMs, BackupScheduleRecord schedule) = (s.Facts.Now.ToUnixTimeMilliseconds(), backup.Schedule);
        if (!backup.IsOverdue(nowMs))
        {
            yield break;
        }

        string last = ScheduleRules.Believed(backup.LastGood, nowMs) is { } good
            ? $"its last good one is {Durations.Format((nowMs - good.AtMs) / 1000)} old"
            : "it has no good one";
        (string why, Advice advice) = AbsenceOf(s, schedule) ?? (
            $"The backups on node {NodeOf(s, schedule)!.Name} fail, take too long, or wait for those of " +
            "other volumes", OperatorCommand.Journal(NodeOf(s, schedule)!.Name));
        yield return Findings.Of(FindingCode.BackupOverdue, Severity.Warning,
            $"volume {s.Volume} should have a backup every {ValueWords.Of(schedule.Period)}" +
            $"{From(schedule)}, but {last}. {why}.", advice);
    }

    // Once a backup is overdue, that finding says the same.
    private static IEnumerable<Finding> NodeAway(VolumeSituation s, ScheduledBackup backup)
    {
        BackupScheduleRecord schedule = backup.Schedule;
        if (AbsenceOf(s, schedule) is var (why, advice) &&
            !backup.IsOverdue(s.Facts.Now.ToUnixTimeMilliseconds()))
        {
            yield return Findings.Of(
                FindingCode.BackupNodeAway,
                NodeOf(s, schedule)?.MaintenanceSince is null ? Severity.Warning : Severity.Note,
                $"no node makes the scheduled backups of volume {s.Volume}{From(schedule)}. {why}.", advice);
        }
    }

    private static (string Why, Advice Advice)? AbsenceOf(VolumeSituation s, BackupScheduleRecord schedule) =>
        NodeOf(s, schedule) switch
        {
            null => (
                (SettingsOf(s, schedule)?.Node is { } name ? $"Node {name}, which ran its schedule,"
                    : "The node that ran its schedule") +
                " was removed or replaced; set the schedule again on a node that has the repository",
                OperatorCommand.ShowBackups(s.Volume)),
            { IsReachable: false } node => (
                $"Node {node.Name}, which runs its schedule, does not answer; start it, or set the " +
                "schedule again on another node", OperatorCommand.StartDaemon(node.Name)),
            _ => null,
        };

    private static NodeView? NodeOf(VolumeSituation s, BackupScheduleRecord schedule) =>
        SettingsOf(s, schedule) is { IsStranded: true } ? null : s.Facts.Nodes.FirstOrDefault(
            one => one.Id == schedule.Node && one.Standing != NodeStanding.Removed);

    private static IEnumerable<Finding> Failed(VolumeSituation s, ScheduledBackup backup)
    {
        BackupScheduleRecord schedule = backup.Schedule;
        if (backup.History.LastRun is { Problem: { } problem })
        {
            yield return Findings.Of(FindingCode.BackupFailed, Severity.Warning,
                $"the last scheduled backup of volume {s.Volume}{From(schedule)} " +
                $"failed{Phrase.InParentheses(problem)}. It is tried again; to do so now, fix the cause " +
                "and run 'qublk backup schedule run " +
                $"{(schedule.Name is { } name ? $"--name {name}" : s.Volume)}'.",
                OperatorCommand.ShowBackups(s.Volume));
        }
    }

    private static IEnumerable<Finding> TrialFailed(VolumeSituation s, ScheduledBackup backup)
    {
        BackupScheduleRecord schedule = backup.Schedule;
        if (schedule.Trial is not null && backup.LastTrial is { Problem: { } problem })
        {
            yield return Findings.Of(FindingCode.TrialRestoreFailed, Severity.Warning,
                $"the last trial restore of volume {s.Volume}{From(schedule)} " +
                $"failed{Phrase.InParentheses(problem)}, so its backups may be useless. It is tried again " +
                "after a week; to do so now, fix the cause and set the schedule again.",
                OperatorCommand.ShowBackups(s.Volume));
        }
    }

    private static IEnumerable<Finding> Damaged(VolumeSituation s)
    {
        foreach (BackupResultRecord damaged in s.Facts.Record.DamagedBackups(s.Facts.Backups)
            .Where(one => s.Phase != VolumePhase.Deleting && one.Id is not null))
        {
            yield return Findings.Of(FindingCode.BackupDamaged, Severity.Warning,
                $"backup {Phrase.OneLine(damaged.Id!)} of volume {s.Volume} in " +
                $"{Phrase.OneLine(damaged.Repository)} is damaged, and older ones may be too. 'backup " +
                "verify' shows which. This stays until they are mended, pruned or deleted.",
                OperatorCommand.ShowBackups(s.Volume));
        }
    }

    // A schedule cannot write to an encrypted repository without the naming key.
    private static IEnumerable<Finding> NotEncrypted(VolumeSituation s, ScheduledBackup backup)
    {
        BackupScheduleRecord schedule = backup.Schedule;
        if (schedule.NamingKeyFile is null && (ScheduleRules.IsS3(schedule.Repository) ||
            DiskChoice.AreEncrypted(s.Replicas.Select(replica => replica.Disk?.IsEncrypted))))
        {
            yield return Findings.Of(FindingCode.BackupNotEncrypted, Severity.Note,
                $"the backups of volume {s.Volume}{From(schedule)} are not encrypted, so whoever can read " +
                $"{schedule.Repository} has its data. To end that, create another repository with " +
                "--key-file, and set the schedule again.", OperatorCommand.ShowBackups(s.Volume));
        }
    }

    private static string From(BackupScheduleRecord schedule) =>
        schedule.Name is { } name ? $" from schedule {name}" : "";

    // It has the name of the schedule's node, also after that has left.
    private static BackupScheduleSettings? SettingsOf(VolumeSituation s, BackupScheduleRecord schedule) =>
        schedule.Name is null ? s.Facts.View.BackupSchedule
            : s.Facts.View.Schedules
                ?.FirstOrDefault(one => one.Backups is not null && one.Name == schedule.Name)?.Backups;
}
