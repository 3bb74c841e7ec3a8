using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Explain;

/// <summary>A backup schedule that does not give what it promises.</summary>
internal static class BackupCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Overdue, Failed, TrialFailed];

    private static IEnumerable<Finding> Overdue(VolumeSituation s)
    {
        long nowMs = s.Facts.Now.ToUnixTimeMilliseconds();
        if (ScheduleOf(s) is not { } schedule || !ScheduleRules.IsOverdue(s.Facts.Record, nowMs))
        {
            yield break;
        }

        string last = ScheduleRules.Believed(s.Facts.Record.Backups?.LastGood, nowMs) is { } good
            ? $"its last good one is {Durations.Format((nowMs - good.AtMs) / 1000)} old"
            : "it has no good one";
        NodeView? node = s.Facts.Nodes.FirstOrDefault(
            one => one.Id == schedule.Node && one.Standing != NodeStanding.Removed);
        (string why, Advice advice) = node is null
            ? ("The node that ran its schedule has left the cluster; set the schedule again on another node",
                OperatorCommand.ShowBackups(s.Volume))
            : !node.IsReachable
            ? ($"Node {node.Name}, which runs its schedule, does not answer; start it, or set the schedule " +
                "again on another node", OperatorCommand.StartDaemon(node.Name))
            : ($"The backups on node {node.Name} fail, take too long, or wait for those of other volumes",
                OperatorCommand.Journal(node.Name));
        yield return Findings.Of(FindingCode.BackupOverdue, Severity.Warning,
            $"volume {s.Volume} should have a backup every day, but {last}. {why}.", advice);
    }

    private static IEnumerable<Finding> Failed(VolumeSituation s)
    {
        if (ScheduleOf(s) is not null && s.Facts.Record.Backups?.LastRun is { Problem: { } problem })
        {
            yield return Findings.Of(FindingCode.BackupFailed, Severity.Warning,
                $"the last scheduled backup of volume {s.Volume} failed{Phrase.InParentheses(problem)}. It " +
                "is tried again; to do so now, mend the cause and set the schedule again.",
                OperatorCommand.ShowBackups(s.Volume));
        }
    }

    private static IEnumerable<Finding> TrialFailed(VolumeSituation s)
    {
        if (ScheduleOf(s) is { Trial: not null } &&
            s.Facts.Record.Backups?.LastTrial is { Problem: { } problem })
        {
            yield return Findings.Of(FindingCode.TrialRestoreFailed, Severity.Warning,
                $"the last trial restore of volume {s.Volume} failed{Phrase.InParentheses(problem)}, so " +
                "its backups may be useless. It is tried again after a week; to do so now, mend the cause " +
                "and set the schedule again.", OperatorCommand.ShowBackups(s.Volume));
        }
    }

    private static BackupScheduleRecord? ScheduleOf(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? null : s.Facts.Record.BackupSchedule;
}
