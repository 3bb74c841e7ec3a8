using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Primary;

namespace Ublk.ControlPlane.Explain;

/// <summary>The results of the last scrub, and the limits of a volume that has no checksums yet.</summary>
internal static class ScrubCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [NotRepaired, NotCleared, Repaired, Incomplete, NoChecksums];

    private static IEnumerable<Finding> NotRepaired(VolumeSituation s)
    {
        if (ReportOf(s) is { BlocksNotRepaired: > 0 } report)
        {
            List<string> absent = [.. s.Deciding.Where(replica => !replica.IsInSync)
                .Select(replica => replica.Away)];
            (string first, Advice command) = Shortfall.BringBack(s);
            string mend = absent.Count > 0
                ? $"The correct data may be on {Phrase.And(absent)}: {first}, then scrub again; nothing is " +
                "overwritten before a majority agrees."
                : "Without a majority nothing is overwritten. Use the application or filesystem on the " +
                "volume to find the correct data and write it again; the next scrub clears this finding.";
            yield return Findings.Of(FindingCode.ScrubNoMajority, Severity.Critical,
                $"after the last scrub of volume {s.Volume}, replicas still differ in " +
                $"{Phrase.Count(report.BlocksNotRepaired, "block")} of 4 KiB: no majority agrees on the " +
                $"data, or a repair failed. The result of a read depends on which replica serves it. {mend}",
                absent.Count > 0 ? command : OperatorCommand.Show(s.Volume));
        }
    }

    // The damage of a known replica has a finding of its own.
    private static IEnumerable<Finding> NotCleared(VolumeSituation s)
    {
        VolumeRecord volume = s.Facts.Record;
        if (ReportOf(s) is not { BlocksNotRepaired: > 0 } && volume.Standing == VolumeStanding.Ready &&
            volume.ImageDamage().FirstOrDefault(one => s.Replicas.All(replica => replica.Id != one.Replica))
                is { } found)
        {
            string where = found.Replica is { } former ? $"in its former replica {former}, " : "";
            yield return Findings.Of(FindingCode.ScrubNoMajority, Severity.Critical,
                $"volume {s.Volume} may return wrong data: {where}{found.Text}. Its replicas stay as they " +
                "are until a scrub of all of them finds no damage. If a scrub cannot repair it, write the " +
                "correct data again or roll back to a snapshot.", OperatorCommand.Scrub(s.Volume));
        }
    }

    private static IEnumerable<Finding> Repaired(VolumeSituation s)
    {
        if (ReportOf(s) is { BlocksRepaired: > 0 } report)
        {
            yield return Findings.Of(FindingCode.ScrubRepaired, Severity.Note,
                $"the last scrub of volume {s.Volume} repaired " +
                $"{Phrase.Count(report.BlocksRepaired, "block")} of 4 KiB that a disk had corrupted. All " +
                "replicas now match there; if it happens again, check the disks.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Incomplete(VolumeSituation s)
    {
        if (ReportOf(s) is { } report && (report.IsBrokenOff || report.RegionsNotCompared > 0))
        {
            string why = report.IsBrokenOff ? "was cancelled, or the writer stopped serving the volume"
                : $"did not compare {Phrase.Count(report.RegionsNotCompared, "region")} of 1 MiB, because " +
                "fewer than two replicas were in sync or they were too busy";
            yield return Findings.Of(FindingCode.ScrubIncomplete, Severity.Note,
                $"the last scrub of volume {s.Volume} {why}: it may have missed corrupt data.",
                s.CanScrub ? OperatorCommand.Scrub(s.Volume) : OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> NoChecksums(VolumeSituation s)
    {
        bool isInDoubt = ReportOf(s) is { BlocksNotRepaired: > 0 } or { BlocksRepaired: > 0 } ||
            s.Phase is not (VolumePhase.Creating or VolumePhase.Deleting) &&
            s.Replicas.Any(replica => replica.IsDamaged);
        if (isInDoubt && !s.Facts.Record.HasChecksums)
        {
            yield return Findings.Of(FindingCode.ChecksumsOff, Severity.Note,
                $"replicas of volume {s.Volume} have no checksums of their older data yet: only a scrub " +
                "detects corruption, and it can identify the correct data only if most replicas agree. " +
                "They get checksums when all nodes are upgraded and the replicas agree.", null);
        }
    }

    private static ScrubReport? ReportOf(VolumeSituation s) =>
        s.Phase == VolumePhase.Serving ? s.Writer?.Scrub : null;
}
