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
    /// <param name="areOneApplication">Whether they must be of one moment, as a service's are.</param>
    /// <exception cref="CommandException">That would be a guess.</exception>
    public string[] Resolve(string[] words, string[] except, bool areOneApplication)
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
        if (common is null && services.Count == 0 && !areOneApplication)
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

    /// <summary>Refuses a backup whose name leads to another volume than its own.</summary>
    /// <param name="words">What the operator has named.</param>
    public void RequireOwn(Manifest backup, string[] words)
    {
        (string name, string id) = (backup.Source.Volume, $"{backup.Mark.Volume}");
        string without = $"to do without it, add --except {name}";
        if (Find(name) is { } namesake)
        {
            if (namesake.Id != id && !takesAny && !words.Contains(backup.Id, StringComparer.Ordinal))
            {
                throw new CommandException(ExitCode.Usage,
                    $"{backup.Id} is of another volume than the present {name}; nothing was done",
                    $"to use it anyway, name it too; {without}");
            }
        }
        else if (volumes.FirstOrDefault(one => one.Id == id) is { } renamed)
        {
            throw new CommandException(ExitCode.Usage,
                $"{backup.Id} is of the volume that is named {renamed.Name} now; nothing was done",
                $"{RenameBack(renamed.Name, name)}; {without}");
        }
    }

    /// <summary>Names the volumes that were backed up at the same moment, and are not restored.</summary>
    public IEnumerable<string> NotesOn(IEnumerable<Manifest> chosen)
    {
        string[] backups = [.. chosen.Select(one => one.Id)];
        string[] others =
        [
            .. volumes.Select(one => one.Name)
                .Except(backups.Select(BackupNames.VolumeOf), StringComparer.Ordinal)
                .Where(volume => AtMomentOf(backups, volume) is not null),
        ];
        return others is [] ? [] : [
            $"There are backups of the same moment of {Phrase.Some(others)}. Name those too that belong to " +
            "the same application."];
    }

    private static string RenameBack(string now, string then) =>
        $"first give it that name again: 'qublk volume rename {now} {then}'";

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
        AdviceFor(volume));

    private string AdviceFor(string volume)
    {
        if (catalog.Of(volume).LastOrDefault() is { } other)
        {
            return $"{other} is of another volume with that name, or is dated ahead; to use it, name it in " +
                "full";
        }

        string? former = catalog.All.LastOrDefault(
            name => $"{catalog.HeadOf(name)?.Mark.Volume}" == Find(volume)?.Id);
        return former is null ? $"to do without it, add --except {volume}"
            : $"{former} is one; {RenameBack(volume, BackupNames.VolumeOf(former))}";
    }
}
