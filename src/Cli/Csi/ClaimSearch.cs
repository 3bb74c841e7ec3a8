using System.Collections.Concurrent;
using Ublk.Backups;
using Ublk.Common;
using Ublk.Csi.Provisioning;

namespace Ublk.Cli.Csi;

/// <summary>Finds a backup that a claim may restore, and tells nothing about the others.</summary>
internal static class ClaimSearch
{
    /// <summary>The full name of the newest backup that matches. Its manifest is not yet checked.</summary>
    /// <param name="wanted">A claim or its volume, perhaps with "/" and the beginning of a time.</param>
    /// <exception cref="CommandException">None matches, or backups of several volumes do.</exception>
    public static async Task<string> FindAsync(
        BackupRepository repository, BackupScope scope, string wanted, TimeProvider time,
        CancellationToken ended)
    {
        string[] words = wanted.Split('/', 2);
        (string subject, string moment) = (words[0], words.ElementAtOrDefault(1) ?? "");
        IEnumerable<IGrouping<string, string>> volumes = (await repository.BackupsAsync(ended))
            .Where(name => name.Split('/')[1].StartsWith(moment, StringComparison.Ordinal))
            .GroupBy(BackupNames.VolumeOf, StringComparer.Ordinal);
        var limits = new ParallelOptions
        {
            MaxDegreeOfParallelism = BackupRepository.InFlight, CancellationToken = ended,
        };
        ConcurrentBag<string> found = [];
        await Parallel.ForEachAsync(volumes, limits, async (backups, token) =>
        {
            if (await NewestOfAClaimAsync(repository, backups, token) is { } head &&
                scope.Has(head.Labels, head.Mark.Volume.ToString()) &&
                (backups.Key == subject || head.Labels[ClaimLabels.Name] == subject))
            {
                found.Add(backups.Last());
            }
        });

        // The newest of several may be of an empty claim that a new cluster has made under the old name.
        return found.OrderBy(BackupNames.TimeOf).ToArray() switch
        {
            [] => throw scope.Lacks(wanted),
            [var only] when moment == "" =>
                await repository.FindAsync(BackupNames.VolumeOf(only), time, ended),
            [var only] => only,
            var several => throw new CommandException(ExitCode.Usage,
                $"{several.Length} volumes have belonged to a claim {scope.Namespace}/{subject}",
                "create this claim again, and name one backup in its dataSourceRef. The newest of each " +
                $"volume are {Phrase.And(several)}"),
        };
    }

    // A damaged manifest must not hide its volume, or another volume would be restored in its place.
    private static async Task<Manifest?> NewestOfAClaimAsync(
        BackupRepository repository, IEnumerable<string> backups, CancellationToken ended)
    {
        foreach (string name in backups.Reverse())
        {
            if (await repository.ReadHeadAsync(name, ended) is { } head &&
                ClaimLabels.ClaimOf(head.Labels) is not null)
            {
                return head;
            }
        }

        return null;
    }
}
