using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Unfinished rollbacks and clones, and snapshots with too few copies.</summary>
internal static class SnapshotCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Restore, Damaged, Lost, AtRisk, SpaceUsedUp];

    private static IEnumerable<Finding> Restore(VolumeSituation s)
    {
        if (s.Facts.Record is not { Standing: VolumeStanding.Ready, Restore: { } restore } volume)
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

        (string remedy, Advice command) = RemedyOfRestore(s, volume, restore);
        yield return Findings.Of(FindingCode.RestoreFailed, Severity.Critical,
            $"volume {s.Volume} has only a part of snapshot {restore.Title}, and cannot be used" +
            $"{Phrase.InParentheses(problem)}. {remedy}", command);
    }

    private static (string Text, Advice Command) RemedyOfRestore(
        VolumeSituation s, VolumeRecord volume, RestoreRecord restore)
    {
        if (volume.Filling is not null)
        {
            return ("Delete it.", OperatorCommand.Show(s.Volume));
        }

        if (restore.Undo is { } undo)
        {
            return ($"Snapshot {s.Volume}@{undo} has its former contents.",
                OperatorCommand.RollBack(s.Volume, undo));
        }

        return ("Roll it back to another snapshot.", OperatorCommand.ListSnapshots(s.Volume));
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
