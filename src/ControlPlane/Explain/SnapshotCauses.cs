using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Paused volumes, unfinished restores, and snapshots with too few copies.</summary>
internal static class SnapshotCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Paused, Restore, Damaged, Lost, AtRisk, SpaceUsedUp];

    // Only a person can choose between the two commands, so the finding has neither as its own.
    private static IEnumerable<Finding> Paused(VolumeSituation s)
    {
        if (s.Facts.Record is not { Standing: VolumeStanding.Ready, IsPaused: true } volume)
        {
            yield break;
        }

        string work = volume switch
        {
            { Restore: { } restore } => $"getting the contents of {restore.What}",
            { Filling: { } source } => $"being filled from {Phrase.OneLine(source)}",
            _ => "a standby",
        };
        yield return Findings.Of(FindingCode.Paused, Severity.Critical,
            $"volume {s.Volume} is paused: by the recovered metadata it is {work}, but that may have " +
            $"ended, and it may have been written since. 'qublk volume resolve {s.Volume} --keep' makes it " +
            "an ordinary volume as it is; check its contents then, because they may be partly written. If " +
            $"it has not been used since, 'qublk volume resolve {s.Volume} --resume' lets that work go on, " +
            "which overwrites it.", null);
    }

    private static IEnumerable<Finding> Restore(VolumeSituation s)
    {
        if (s.Facts.Record is not
            { Standing: VolumeStanding.Ready, IsPaused: false, Restore: { } restore } volume)
        {
            yield break;
        }

        if (restore.Problem is not { } problem)
        {
            yield return Findings.Of(FindingCode.Restoring, Severity.Warning,
                $"volume {s.Volume} is getting the contents of snapshot {restore.Title}, and cannot be " +
                "used before it has all of them. A job does that, and goes on after any interruption.",
                OperatorCommand.Status);
            yield break;
        }

        // Its writer goes when the command has ended.
        if (restore.IsOfBackup && volume.Attachment is { IsTemporary: true })
        {
            yield return Findings.Of(FindingCode.Restoring, Severity.Warning,
                $"volume {s.Volume} is getting the contents of {restore.What}, and cannot be used before " +
                "it has all of them. If that command is interrupted, repeat it.", OperatorCommand.Status);
            yield break;
        }

        (string remedy, Advice command) = RemedyOfRestore(s, volume, restore);
        yield return Findings.Of(FindingCode.RestoreFailed, Severity.Critical,
            $"volume {s.Volume} has only a part of {restore.What}, and cannot be used" +
            $"{Phrase.InParentheses(problem)}. {remedy}", command);
    }

    private static (string Text, Advice Command) RemedyOfRestore(
        VolumeSituation s, VolumeRecord volume, RestoreRecord restore)
    {
        if (volume.Filling is not null)
        {
            return ("Delete it.", OperatorCommand.Show(s.Volume));
        }

        RestoreGroup? group = s.Facts.RestoreGroup;
        string work = restore.IsOfBackup ? "restore" : "rollback";
        string others = group?.Finished is [_, ..] finished
            ? $"The same {work} has finished for {Phrase.And(finished)}. " : "";
        others += restore.IsOfBackup ? "Wait for that command, or repeat it. " : "";
        if (restore.Undo is { } undo && group?.CanBeUndone != false)
        {
            string words = group?.UndoWords ?? $"{s.Volume}@{undo}";
            return ($"{others}Snapshot {words} has the former contents.", OperatorCommand.RollBack(words));
        }

        if (restore.IsOfBackup)
        {
            return ($"{others}If the backup is damaged, choose an earlier one with --before.",
                OperatorCommand.Show(s.Volume));
        }

        string whom = group?.Volumes.Count() > 1
            ? $"{Phrase.And(group.Volumes.Select(one => one.Name))} back together" : "it back";
        return ($"{others}Roll {whom} to another snapshot.", OperatorCommand.ListSnapshots(s.Volume));
    }

    private static IEnumerable<Finding> Damaged(VolumeSituation s)
    {
        if (SummaryOf(s) is { Damaged: > 0 and int count })
        {
            yield return Findings.Of(FindingCode.SnapshotsDamaged, Severity.Warning,
                $"volume {s.Volume} has {Phrase.Count(count, "snapshot")} with a damaged copy. A scrub " +
                "repairs it from the other copies; if none has the right data, delete the snapshot.",
                OperatorCommand.Scrub(s.Volume));
        }
    }

    private static IEnumerable<Finding> Lost(VolumeSituation s)
    {
        if (SummaryOf(s) is { Lost: > 0 and int lost })
        {
            yield return Findings.Of(FindingCode.SnapshotsLost, Severity.Warning,
                $"volume {s.Volume} has lost {Phrase.Count(lost, "snapshot")}: no node has a copy. A lost " +
                "snapshot is listed until it is deleted.", OperatorCommand.ListSnapshots(s.Volume));
        }
    }

    private static IEnumerable<Finding> AtRisk(VolumeSituation s)
    {
        if (SummaryOf(s) is { } all && all.AtRisk - (all.Damaged ?? 0) is > 0 and int count)
        {
            yield return Findings.Of(FindingCode.SnapshotsAtRisk, Severity.Warning,
                $"volume {s.Volume} has {Phrase.Count(count, "snapshot")} with fewer readable copies than " +
                "the write quorum. The other replicas copy them when they are in sync and have space.",
                OperatorCommand.ListSnapshots(s.Volume));
        }
    }

    private static IEnumerable<Finding> SpaceUsedUp(VolumeSituation s) =>
        from replica in s.Replicas
        let bytes = replica.Facts?.CrowdingSnapshotBytes ?? 0
        where bytes > 0 && replica.Disk is not null && SummaryOf(s) is not null
        select Findings.Of(FindingCode.SnapshotSpaceUsedUp, Severity.Warning,
            $"{replica.Disk!.Title()} has no space for another snapshot of any volume, and those of volume " +
            $"{s.Volume} take {Sizes.Format(bytes)} there. Delete some, or raise 'serve --snapshot-room'.",
            OperatorCommand.ListSnapshots(s.Volume));

    private static SnapshotSummary? SummaryOf(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? null : s.Facts.View.Snapshots;
}
