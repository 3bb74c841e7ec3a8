using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>A backup schedule that does not give what it promises.</summary>
internal static class BackupCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [.. ((Cause[])[Overdue, NodeAway, Failed, TrialFailed, NotEncrypted])
        .Select(cause => (Cause)(s => s.Facts.NamedBackups.Count == 0 ? cause(s)
            : cause(s).Concat(NamedOf(s).SelectMany(named => cause(named)))))];

    // The volume as if each named schedule were its own.
    private static IEnumerable<VolumeSituation> NamedOf(VolumeSituation s) => s.Facts.NamedBackups.Select(
        one => new VolumeSituation(s.Facts with
        {
            Record = one,
            View = s.Facts.View with
            {
                BackupSchedule = s.Facts.View.Schedules?
                    .FirstOrDefault(named => named.Backups is not null &&
                        named.Name == one.BackupSchedule!.Name)?.Backups,
            },
        }));

    private static IEnumerable<Finding> Overdue(VolumeSituation s)
    {
        long nowMs = s.Facts.Now.ToUnixTimeMilliseconds();
        if (ScheduleOf(s) is not { } schedule || !ScheduleRules.IsOverdue(s.Facts.Record, nowMs))
        {
            yield break;
        }

        string last = ScheduleRules.Believed(ScheduleRules.LastGoodOf(s.Facts.Record), nowMs) is { } good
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
    private static IEnumerable<Finding> NodeAway(VolumeSituation s)
    {
        if (ScheduleOf(s) is { } schedule && AbsenceOf(s, schedule) is var (why, advice) &&
            !ScheduleRules.IsOverdue(s.Facts.Record, s.Facts.Now.ToUnixTimeMilliseconds()))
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
                (s.Facts.View.BackupSchedule?.Node is { } name ? $"Node {name}, which ran its schedule,"
                    : "The node that ran its schedule") +
                " was removed or replaced; set the schedule again on a node that has the repository",
                OperatorCommand.ShowBackups(s.Volume)),
            { IsReachable: false } node => (
                $"Node {node.Name}, which runs its schedule, does not answer; start it, or set the " +
                "schedule again on another node", OperatorCommand.StartDaemon(node.Name)),
            _ => null,
        };

    private static NodeView? NodeOf(VolumeSituation s, BackupScheduleRecord schedule) =>
        s.Facts.View.BackupSchedule is { IsStranded: true } ? null : s.Facts.Nodes.FirstOrDefault(
            one => one.Id == schedule.Node && one.Standing != NodeStanding.Removed);

    private static IEnumerable<Finding> Failed(VolumeSituation s)
    {
        if (ScheduleOf(s) is { } schedule && s.Facts.Record.Backups?.LastRun is { Problem: { } problem })
        {
            yield return Findings.Of(FindingCode.BackupFailed, Severity.Warning,
                $"the last scheduled backup of volume {s.Volume}{From(schedule)} " +
                $"failed{Phrase.InParentheses(problem)}. It is tried again; to do so now, fix the cause " +
                "and set the schedule again.",
                OperatorCommand.ShowBackups(s.Volume));
        }
    }

    private static IEnumerable<Finding> TrialFailed(VolumeSituation s)
    {
        if (ScheduleOf(s) is { Trial: not null } schedule &&
            ScheduleRules.LastTrialOf(s.Facts.Record) is { Problem: { } problem })
        {
            yield return Findings.Of(FindingCode.TrialRestoreFailed, Severity.Warning,
                $"the last trial restore of volume {s.Volume}{From(schedule)} " +
                $"failed{Phrase.InParentheses(problem)}, so its backups may be useless. It is tried again " +
                "after a week; to do so now, fix the cause and set the schedule again.",
                OperatorCommand.ShowBackups(s.Volume));
        }
    }

    // A schedule cannot write to an encrypted repository without the naming key.
    private static IEnumerable<Finding> NotEncrypted(VolumeSituation s)
    {
        if (ScheduleOf(s) is { NamingKeyFile: null } schedule && (ScheduleRules.IsS3(schedule.Repository) ||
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

    private static BackupScheduleRecord? ScheduleOf(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? null : s.Facts.Record.BackupSchedule;
}
