using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>
/// Decides which backups replace the contents of existing volumes. Unless the operator names them in full,
/// they are of these very volumes, and of one moment if the volumes belong together. No I/O.
/// </summary>
/// <param name="volumes">The cluster's volumes.</param>
/// <param name="takesAny">Whether the operator has chosen a cluster, whose volumes may be others.</param>
internal sealed class InPlaceChoice(
    BackupCatalog catalog, IReadOnlyList<VolumeView> volumes, bool takesAny, DateTimeOffset now)
{
    /// <summary>The advice after a backup has turned out to be damaged.</summary>
    public static string EarlierThan(string backup) =>
        $"for an earlier backup, name only the volumes, and add --before {backup.Split('/')[1]}";

    /// <summary>Adds the other volumes of their services, and gives each volume its backup.</summary>
    /// <param name="words">Volumes, or backups by their full names.</param>
    /// <exception cref="CommandException">That would be a guess.</exception>
    public string[] Resolve(string[] words, string[] except)
    {
        words = Array.FindAll(
            words, word => !except.Contains(BackupNames.VolumeOf(word), StringComparer.Ordinal));
        string[] named = [.. words.Select(BackupNames.VolumeOf).Distinct(StringComparer.Ordinal)];
        HashSet<string?> services = [.. named.Select(name => Find(name)?.Service).OfType<string>()];
        string[] full = [.. words.Where(word => BackupNames.TimeOf(word) is not null)];
        string[] bare =
        [
            .. named.Union(
                volumes.Where(one => services.Contains(one.Service)).Select(one => one.Name),
                StringComparer.Ordinal)
                .Except(full.Select(BackupNames.VolumeOf).Concat(except), StringComparer.Ordinal),
        ];

        // The others go with the moment that was named.
        string[] chosen = [.. full, .. bare.Select(volume => AtMomentOf(full, volume) ?? NewestOf(volume))];
        if (bare is [] || chosen.DistinctBy(BackupNames.TimeOf).Count() == 1)
        {
            return chosen;
        }

        DateTimeOffset? common = full is not [] ? null
            : bare.Select(one => OwnOf(one).Select(BackupNames.TimeOf))
                .Aggregate((one, other) => one.Intersect(other)).Max();
        if (common is null && services.Count == 0)
        {
            return chosen;
        }

        string earlier = common is not { } moment ? ""
            : $"add --before {BackupNames.TextOf(moment.AddMilliseconds(1))} for their last common one, or ";
        throw new CommandException(ExitCode.Usage,
            $"the backups of {Phrase.And([.. chosen.Select(BackupNames.VolumeOf)])} are not of one moment, " +
            "which may tear an application apart",
            $"{earlier}name them in full: {string.Join(' ', chosen)}");
    }

    private VolumeView? Find(string name) => volumes.FirstOrDefault(one => one.Name == name);

    // A damaged manifest counts, so that it is not passed over in silence.
    private IEnumerable<string> OwnOf(string volume) => catalog.Of(volume).Where(name =>
        !BackupNames.IsAhead(name, now) &&
        (takesAny || catalog.HeadOf(name) is not { } head || $"{head.Mark.Volume}" == Find(volume)?.Id));

    private string? AtMomentOf(string[] backups, string volume) => catalog.Of(volume).LastOrDefault(
        name => backups.Any(other => BackupNames.TimeOf(other) == BackupNames.TimeOf(name)));

    private string NewestOf(string volume) => OwnOf(volume).LastOrDefault() ?? throw new CommandException(
        ExitCode.NotFound,
        $"the repository has no backup of {(Find(volume) is null ? "an existing" : "this")} volume " +
        $"{volume} that these options allow",
        catalog.Of(volume).LastOrDefault() is { } other
            ? $"{other} is of another volume with that name, or is dated ahead; to use it, name it in full"
            : "see 'qublk backup list --help'");
}
