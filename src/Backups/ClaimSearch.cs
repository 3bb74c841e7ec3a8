using System.Collections.Concurrent;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>Finds a backup for a namespace of Kubernetes, and tells nothing about those of others.</summary>
internal static class ClaimSearch
{
    /// <summary>The full name of the newest backup that matches. Its manifest is not yet checked.</summary>
    /// <param name="wanted">A claim or its volume, perhaps with "/" and the beginning of a time.</param>
    /// <exception cref="CommandException">None matches, or backups of several volumes do.</exception>
    public static async Task<string> FindAsync(
        BackupRepository repository, string space, string wanted, TimeProvider time, CancellationToken ended)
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
            Dictionary<string, string> labels = await NewestLabelsAsync(repository, backups, token);
            if (labels.GetValueOrDefault(ClaimLabels.Namespace) == space &&
                (backups.Key == subject || labels.GetValueOrDefault(ClaimLabels.Name) == subject))
            {
                found.Add(backups.Last());
            }
        });

        // The newest of several may be of an empty claim that a new cluster has made under the old name.
        return found.OrderBy(BackupNames.TimeOf).ToArray() switch
        {
            [] => throw new CommandException(
                ExitCode.NotFound, $"the repository has no backup {wanted} from the namespace {space}"),
            [var only] when moment == "" =>
                await repository.FindAsync(BackupNames.VolumeOf(only), time, ended),
            [var only] => only,
            var several => throw new CommandException(ExitCode.Usage,
                $"{several.Length} volumes have belonged to a claim {space}/{subject}",
                "create this claim again, and name one backup in its dataSourceRef. The newest of each " +
                $"volume are {Phrase.And(several)}"),
        };
    }

    // A damaged manifest must not hide its volume, or another volume would be restored in its place.
    private static async Task<Dictionary<string, string>> NewestLabelsAsync(
        BackupRepository repository, IEnumerable<string> backups, CancellationToken ended)
    {
        foreach (string name in backups.Reverse())
        {
            var labels = Manifest.LabelsOf(
                (await repository.ReadHeadAsync(name, ended))?.Source.Settings ?? []);
            if (ClaimLabels.ClaimOf(labels) is not null)
            {
                return labels;
            }
        }

        return [];
    }
}
