using Ublk.Common;
using Ublk.Node.Hosting;
using Ublk.Replication.Checksums;
using Ublk.Replication.Store;

namespace Ublk.Cli.Replica;

/// <summary>Verifies a replica's image against its checksums, for 'replica check --checksums'.</summary>
internal static class ReplicaChecksums
{
    /// <summary>Reads the image of a replica that is not in use.</summary>
    /// <param name="output">Progress is shown only for text output on a terminal.</param>
    /// <returns>The verdict on the metadata and the image.</returns>
    /// <exception cref="ReplicaStoreException">It keeps no checksums, or they cannot be read.</exception>
    public static ReplicaVerdict Compared(ReplicaVerdict verdict, Output output)
    {
        if (LoneImage.WorkIn(verdict.Image) is { } work)
        {
            throw new CommandException(ExitCode.BadImage, $"{verdict.Image} {work}",
                "to rescue its data, use a snapshot's image in " +
                $"{verdict.Image}{StoreFormat.SnapshotsEnding}");
        }

        bool isShown = !output.IsJson && !Console.IsErrorRedirected;
        long shown = -1;
        ChecksumReport report = ChecksumScan.Run(verdict.Image, SystemBoot.Of(verdict.Image), (done, all) =>
        {
            long percent = 100 * done / all;
            if (isShown && percent != shown)
            {
                shown = percent;
                Console.Error.Write($"\r{percent}% of {Sizes.Format(all)}");
            }
        });
        if (isShown)
        {
            Console.Error.WriteLine();
        }

        ReplicaVerdict compared = verdict with { Checksums = ChecksumVerdict.Of(report) };
        return report.Damaged == 0 ? compared : compared with
        {
            Verdict = nameof(ReplicaStoreError.Damaged),
            Message = $"corrupt blocks of 4 KiB: {report.Damaged}; the volume reads them from other " +
                "replicas, and a scrub repairs them",
            OffsetBytes = null,
        };
    }

    /// <summary>The result as lines of text.</summary>
    /// <param name="verdict">The result; null without --checksums.</param>
    public static IEnumerable<string> Lines(ChecksumVerdict? verdict)
    {
        if (verdict is null)
        {
            yield break;
        }

        foreach (RangeReport range in verdict.Ranges)
        {
            yield return $"damaged: {range.LengthBytes} bytes at {range.OffsetBytes}";
        }

        yield return $"checksums: {verdict.Sound} blocks sound, {verdict.Unknown} unknown, " +
            $"{verdict.InDoubt} in doubt, {verdict.Damaged} damaged";
    }
}
