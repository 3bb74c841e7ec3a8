using Ublk.Node.Contracts;
using Ublk.Replication.Primary;

namespace Ublk.Node.Explain;

/// <summary>What the last scrub found, and what can be told from right without checksums.</summary>
internal static class ScrubCauses
{
    /// <summary>The worst first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [NotRepaired, Repaired, Incomplete, NoChecksums];

    private static IEnumerable<Finding> NotRepaired(VolumeSituation s)
    {
        if (ReportOf(s) is { BlocksNotRepaired: > 0 } report)
        {
            List<string> absent = [.. s.Deciding.Where(replica => !replica.IsInSync)
                .Select(replica => replica.Away)];
            (string first, string command) = Shortfall.BringBack(s);
            string mend = absent.Count > 0
                ? $"Who is away may have the right ones, {Phrase.And(absent)}: {first}, then scrub again; " +
                "nothing is overwritten before a majority agrees."
                : "Without a majority nothing is overwritten. Find out by what uses the volume which " +
                "bytes are right, and write them again through it.";
            yield return new Finding(FindingCode.ScrubNoMajority, Severity.Critical,
                $"after the last scrub of volume {s.Volume} replicas still differ in " +
                $"{Phrase.Count(report.BlocksNotRepaired, "block")} of 4 KiB: most of them do not agree " +
                "on the bytes, or a repair did not hold. A read returns what the replica has that answers " +
                $"it. {mend}",
                absent.Count > 0 ? command : OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Repaired(VolumeSituation s)
    {
        if (ReportOf(s) is { BlocksRepaired: > 0 } report)
        {
            yield return new Finding(FindingCode.ScrubRepaired, Severity.Note,
                $"the last scrub of volume {s.Volume} wrote " +
                $"{Phrase.Count(report.BlocksRepaired, "block")} of 4 KiB again that a disk had changed " +
                "by itself. All replicas have the same there now; if it happens again, look at the disks.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Incomplete(VolumeSituation s)
    {
        if (ReportOf(s) is { } report && (report.IsBrokenOff || report.RegionsNotCompared > 0))
        {
            string why = report.IsBrokenOff ? "was broken off, because the volume was given up in the middle"
                : $"did not compare {Phrase.Count(report.RegionsNotCompared, "region")} of 1 MiB, because " +
                "fewer than two replicas were in sync or they had no time";
            yield return new Finding(FindingCode.ScrubIncomplete, Severity.Note,
                $"the last scrub of volume {s.Volume} {why}: bytes that a disk changed may not have been " +
                "found.",
                s.Spare >= 0 ? OperatorCommand.Scrub(s.Volume) : OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> NoChecksums(VolumeSituation s)
    {
        bool isInDoubt = ReportOf(s) is { BlocksNotRepaired: > 0 } or { BlocksRepaired: > 0 } ||
            s.Phase is not (VolumePhase.Creating or VolumePhase.Deleting) &&
            s.Replicas.Any(replica => replica.IsDamaged);
        if (isInDoubt && !s.Facts.Record.HasChecksums)
        {
            yield return new Finding(FindingCode.ChecksumsOff, Severity.Note,
                $"replicas of volume {s.Volume} keep no checksums: bytes that a disk changed are noticed " +
                "by scrubs only, and which ones are right is known only where most replicas agree. A " +
                "volume has checksums from its creation on, or not.", null);
        }
    }

    private static ScrubReport? ReportOf(VolumeSituation s) =>
        s.Phase == VolumePhase.Serving ? s.Writer?.Scrub : null;
}
