using Ublk.Backups;
using Ublk.Backups.Packs;
using Ublk.Cli.Import;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>Chooses one backup for each volume, so that the volumes of a group are of one moment.</summary>
internal sealed class RecoveryChoice(
    BackupRepository repository, BackupNeeds needs, BackupCatalog catalog, Attendance attendance,
    CancellationToken ended)
{
    private readonly SortedDictionary<string, Manifest> _chosen = new(StringComparer.Ordinal);
    private readonly List<string> _notes = [];
    private readonly SortedSet<string> _lost = new(StringComparer.Ordinal);

    /// <summary>The chosen backups, by their volumes, without their layouts, which can be huge.</summary>
    public IEnumerable<Manifest> Chosen => _chosen.Values;

    /// <summary>What the operator should know about the choice.</summary>
    public IReadOnlyList<string> Notes => _notes;

    /// <summary>The volumes for which no backup can be chosen.</summary>
    public IReadOnlyList<string> Lost => [.. _lost.Where(volume => !_chosen.ContainsKey(volume))];

    /// <summary>The volumes that are left out, also of a group.</summary>
    public required IReadOnlyList<string> Except { get; init; }

    /// <summary>For each volume that an earlier run has begun, its backup. That stays the choice.</summary>
    public required IReadOnlyDictionary<string, string> Begun { get; init; }

    /// <summary>What the names of the restored volumes end with.</summary>
    public required string Suffix { get; init; }

    public bool IsInPlace { get; init; }

    /// <summary>The advice after a backup has turned out to be damaged.</summary>
    public static string EarlierThan(string backup) => "for an earlier backup, rename what is restored of " +
        $"its group, and recover only '{BackupNames.VolumeOf(backup)} --before {backup.Split('/')[1]}' first";

    /// <summary>Chooses backups that an operator has named, with their groups.</summary>
    public async Task NameAsync(IEnumerable<string> wanted)
    {
        foreach (string word in wanted)
        {
            string name = Begun.GetValueOrDefault(word) ??
                await repository.FindAsync(catalog.All, word, attendance.Time, ended);
            (Manifest[] group, string? problem) = await ReadGroupAsync(name, MembersOf(name));
            Add(problem is null ? group : throw new DamageException(
                $"backup {name} cannot be restored: {problem}; " +
                (IsInPlace ? InPlaceChoice.EarlierThan(name) : EarlierThan(name))), name);
            Array.ForEach(group, NoteNewer);
        }
    }

    /// <summary>Chooses the newest whole backup of each volume.</summary>
    /// <param name="selector">Null for all volumes.</param>
    public async Task ChooseAsync(string? selector)
    {
        catalog.RequireOneCluster();
        _notes.AddRange(catalog.Note is { } note ? [note] : []);

        // Of a renamed volume, the newest name comes first.
        IEnumerable<string> volumes =
            from volume in catalog.Volumes
            where !Except.Contains(volume, StringComparer.Ordinal)
            orderby !Begun.ContainsKey(volume), BackupNames.TimeOf(catalog.Of(volume).Last()) descending
            select volume;
        HashSet<string> ids = new(StringComparer.Ordinal);
        foreach (string volume in volumes.Where(volume => !_lost.Contains(volume)))
        {
            int noted = _notes.Count;
            Manifest? chosen = _chosen.GetValueOrDefault(volume);
            Manifest[] group = chosen is null ? await NewestAsync(volume) : [chosen];
            if (Array.Find(group, one => one.Source.Volume == volume) is not { } own)
            {
                continue;
            }

            if (!ids.Add($"{own.Mark.Volume}") && chosen is null)
            {
                _notes.RemoveRange(noted, _notes.Count - noted);
                _notes.Add($"Volume {volume} is left out, because it was renamed later.");
            }
            else if (selector is not null && chosen is null && !LabelSelector.Matches(selector, own.Labels))
            {
                _notes.RemoveRange(noted, _notes.Count - noted);
            }
            else if (chosen is not null || await IsUnambiguousAsync(volume))
            {
                Add(group, own.Id);
                NoteNewer(own);
            }
        }

        NoteMoments();
        if (Chosen.ToLookup(one => catalog.ClusterOf(one.Id) is null) is { Count: 2 } byIsUnknown)
        {
            _notes.Add("No backup names the cluster of " +
                $"{AdminTables.NamesOf(byIsUnknown[true].Select(one => one.Source.Volume))}, so check that.");
        }
    }

    // Empty if no backup is whole.
    private async Task<Manifest[]> NewestAsync(string volume)
    {
        IEnumerable<string> candidates = Begun.TryGetValue(volume, out string? begun) ? [begun]
            : catalog.Of(volume).Reverse()
                .OrderBy(name => BackupNames.IsAhead(name, attendance.Time.GetUtcNow()));
        foreach (string name in candidates)
        {
            bool hasLeft = await HasLeftItsGroupAsync(name);
            (Manifest[] group, string? problem) =
                await ReadGroupAsync(name, hasLeft ? [name] : MembersOf(name));
            if (problem is null)
            {
                _notes.AddRange(!hasLeft ? [] : [
                    $"Volume {volume} has left its group since {name}, so it is older than the others. If " +
                    $"it was deleted, add --except {volume}."]);
                return group;
            }

            _notes.Add($"Backup {name} is passed over: {problem}.");
        }

        // An older backup of the others would not fit the volume that is restored already.
        if (begun is not null)
        {
            _lost.UnionWith(MembersOf(begun).Select(BackupNames.VolumeOf));
            _notes.Add($"To restore that group from an earlier backup, {AsideOf(begun)}, and repeat this.");
        }

        _ = _lost.Add(volume);
        return [];
    }

    // Whether the others have been backed up without it since then, and not by a failure or by hand.
    private async Task<bool> HasLeftItsGroupAsync(string backup)
    {
        string volume = BackupNames.VolumeOf(backup);
        foreach (string other in MembersOf(backup).Select(BackupNames.VolumeOf).Where(one => one != volume))
        {
            if ((Begun.GetValueOrDefault(other) ?? catalog.Of(other).LastOrDefault()) is { } newest &&
                BackupNames.TimeOf(newest) > BackupNames.TimeOf(backup) &&
                await repository.TryReadAsync(newest, ended) is ({ } later, _) &&
                later.Source is { Owner: not null } or { Group: [_, ..] } &&
                !later.Source.Group.Contains(volume, StringComparer.Ordinal) &&
                !BackedUpPolicies.Of(later).Lists(volume))
            {
                return true;
            }
        }

        return false;
    }

    private IEnumerable<string> MembersOf(string backup) =>
        (catalog.HeadOf(backup)?.Source.Members ?? []).Union([backup], StringComparer.Ordinal)
            .Where(member => !Except.Contains(BackupNames.VolumeOf(member), StringComparer.Ordinal));

    private async Task<(Manifest[] Group, string? Problem)> ReadGroupAsync(
        string name, IEnumerable<string> members)
    {
        List<Manifest> group = [];
        foreach (string member in members)
        {
            (Manifest? manifest, string? problem) = await repository.TryReadAsync(member, ended);
            if (manifest is not null && Begun.GetValueOrDefault(manifest.Source.Volume) != member)
            {
                problem = await needs.ObstacleToAsync(manifest, attendance, ended);
            }

            if (manifest is null || problem is not null)
            {
                problem ??= "it is missing";
                return ([], member == name ? problem : $"{member} of its group is not whole, as {problem}; " +
                    $"to do without it, add --except {BackupNames.VolumeOf(member)}");
            }

            group.Add(manifest with { Layout = PackLayout.Empty });
        }

        return ([.. group], null);
    }

    // Without a cluster in their manifests, two volumes of one name may be those of two clusters.
    private async Task<bool> IsUnambiguousAsync(string volume)
    {
        if (Begun.ContainsKey(volume) ||
            await repository.OriginsAsync([.. catalog.Of(volume)], ended) is not { Count: > 1 } origins)
        {
            return true;
        }

        bool isKnown = catalog.HasOneCluster(volume);
        _ = !isKnown && _lost.Add(volume);
        _notes.Add($"Several volumes have had the name {volume}" +
            (isKnown ? ". Unless the last is right, name" : ", perhaps in several clusters. Name") +
            $" the backup that you want: {Phrase.Or([.. origins.Values])}.");
        return isKnown;
    }

    private void Add(Manifest[] group, string name)
    {
        foreach (Manifest member in group)
        {
            string volume = member.Source.Volume;
            string other =
                _chosen.GetValueOrDefault(volume)?.Id ?? Begun.GetValueOrDefault(volume, member.Id);
            if (other != member.Id)
            {
                throw new CommandException(ExitCode.Usage,
                    $"volume {volume} would be restored from {other}, but its group needs {member.Id}",
                    "to restore that group at one moment, " +
                    (Begun.ContainsKey(volume) ? $"{AsideOf(other)}, " : "") +
                    $"name {member.Id} alone, and then repeat this command" +
                    (member.Id == name ? "" : $"; or add --except {BackupNames.VolumeOf(name)}"));
            }

            _chosen[volume] = member;
        }
    }

    // The advice for the volumes that an earlier run has restored from a backup's group.
    private string AsideOf(string backup) => "move the restored volumes aside with " + Phrase.And(
    [
        .. MembersOf(backup).Where(member => Begun.GetValueOrDefault(BackupNames.VolumeOf(member)) == member)
            .Select(member => FillRun.AsideOf(BackupNames.VolumeOf(member) + Suffix)),
    ]);

    private void NoteNewer(Manifest chosen)
    {
        if (Begun.ContainsKey(chosen.Source.Volume) &&
            catalog.Of(chosen.Source.Volume).Last() is var newest && newest != chosen.Id &&
            catalog.HeadOf(newest)?.Mark.Volume == chosen.Mark.Volume)
        {
            _notes.Add($"An earlier run has chosen {chosen.Id}, but there is {newest} now. To get that, " +
                $"{AsideOf(chosen.Id)}, and repeat this command.");
        }
    }

    // What a schedule or an operator has usually backed up together may be one application.
    private void NoteMoments()
    {
        foreach (Manifest alone in Chosen.Where(one => one.Source.Group is []))
        {
            if (catalog.Of(alone.Source.Volume).Reverse().Select(catalog.HeadOf)
                .FirstOrDefault(head => head?.Source.Group.Count(_chosen.ContainsKey) > 1) is { } grouped)
            {
                _notes.Add(
                    $"Backup {alone.Id} was made alone, so {Phrase.And(grouped.Source.Group)} will not be " +
                    $"of one moment. If they must be, first restore {grouped.Id} by its name.");
            }
        }

        var uses =
            from backup in Chosen
            from schedule in BackedUpPolicies.Of(backup).Schedules
            where schedule is { Name: not null, Backups: not null }
            select (schedule.Name, backup.Source.TakenAt);
        _notes.AddRange(
            from times in uses.GroupBy(use => use.Name, use => use.TakenAt, StringComparer.Ordinal)
            where times.Min() != times.Max()
            select $"The volumes of schedule {times.Key} are not of one moment, but from {times.Min():u} " +
                $"to {times.Max():u}. If some belong together, choose a moment with --before.");
    }
}
