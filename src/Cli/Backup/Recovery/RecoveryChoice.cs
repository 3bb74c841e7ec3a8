using Ublk.Backups;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Cli.Backup.Recovery;

/// <summary>Chooses one backup for each volume, so that the volumes of a group are of one moment.</summary>
/// <param name="all">The names of all backups, by volume, then oldest first.</param>
internal sealed class RecoveryChoice(
    BackupRepository repository, BackupNeeds needs, IReadOnlyList<string> all, TimeProvider time,
    CancellationToken ended)
{
    private readonly ILookup<string, string> _byVolume =
        all.ToLookup(BackupNames.VolumeOf, StringComparer.Ordinal);
    private readonly SortedDictionary<string, Manifest> _chosen = new(StringComparer.Ordinal);
    private readonly List<string> _notes = [];

    /// <summary>The chosen backups, by their volumes' names, without the chunks of format 1.</summary>
    public IEnumerable<Manifest> Chosen => _chosen.Values;

    /// <summary>What the operator should know about the choice.</summary>
    public IReadOnlyList<string> Notes => _notes;

    /// <summary>The volumes of which no backup can be restored.</summary>
    public List<string> Lost { get; } = [];

    /// <summary>The volumes that are left out, also of a group.</summary>
    public required IReadOnlyList<string> Except { get; init; }

    /// <summary>For each volume that an earlier run has begun, its backup. That stays the choice.</summary>
    public required IReadOnlyDictionary<string, string> Begun { get; init; }

    /// <summary>Chooses backups that an operator has named, with their groups.</summary>
    public async Task NameAsync(IEnumerable<string> wanted)
    {
        foreach (string word in wanted)
        {
            string name = Begun.GetValueOrDefault(word) ?? await repository.FindAsync(word, time, ended);
            (Manifest[] group, string? problem) = await ReadGroupAsync(name);
            Add(problem is null ? group : throw repository.NotWhole(name, problem));
            foreach (Manifest member in group)
            {
                await NoteNewerAsync(member);
            }
        }
    }

    /// <summary>Chooses the newest whole backup of each volume.</summary>
    /// <param name="selector">Null for all volumes.</param>
    public async Task ChooseAsync(string? selector)
    {
        // Of a renamed volume, the newest name comes first.
        IEnumerable<IGrouping<string, string>> volumes =
            from volume in _byVolume
            where !Except.Contains(volume.Key, StringComparer.Ordinal)
            orderby !Begun.ContainsKey(volume.Key), BackupNames.TimeOf(volume.Last()) descending
            select volume;
        HashSet<string> ids = new(StringComparer.Ordinal);
        foreach (IGrouping<string, string> volume in volumes)
        {
            int noted = _notes.Count;
            Manifest? chosen = _chosen.GetValueOrDefault(volume.Key);
            Manifest[] group = chosen is null ? await NewestAsync(volume) : [chosen];
            if (Array.Find(group, one => one.Source.Volume == volume.Key) is not { } own)
            {
                continue;
            }

            if (!ids.Add($"{own.Mark.Volume}") && chosen is null)
            {
                _notes.Add($"Volume {volume.Key} is left out, because it was renamed later.");
            }
            else if (selector is null || chosen is not null || LabelSelector.Matches(selector, own.Labels))
            {
                Add(group);
                await NoteNewerAsync(own);
                await NoteNamesakeAsync(own);
            }
            else
            {
                _notes.RemoveRange(noted, _notes.Count - noted);
            }
        }

        foreach (Manifest alone in Chosen.Where(one => one.Source.Group is []))
        {
            await NoteFormerGroupAsync(alone);
        }
    }

    // Empty if no backup is whole.
    private async Task<Manifest[]> NewestAsync(IGrouping<string, string> volume)
    {
        IEnumerable<string> candidates = Begun.TryGetValue(volume.Key, out string? begun) ? [begun]
            : volume.Reverse().OrderBy(name => BackupNames.IsAhead(name, time.GetUtcNow()));
        foreach (string name in candidates)
        {
            (Manifest[] group, string? problem) = await ReadGroupAsync(name);
            if (problem is null)
            {
                return group;
            }

            _notes.Add($"Backup {name} is passed over: {problem}.");
        }

        Lost.Add(volume.Key);
        return [];
    }

    private async Task<(Manifest[] Group, string? Problem)> ReadGroupAsync(string name)
    {
        List<Manifest> group = [];
        IEnumerable<string> members = (await repository.ReadHeadAsync(name, ended))?.Source.Members ?? [];
        foreach (string member in members.Union([name], StringComparer.Ordinal)
            .Where(member => !Except.Contains(BackupNames.VolumeOf(member), StringComparer.Ordinal)))
        {
            (_, Manifest? manifest, string? problem, _) = await needs.JudgeAsync(member, ended);
            problem ??= manifest is null ? "it is missing" : null;
            if (problem is not null)
            {
                return ([], member == name ? problem : $"{member} of its group is not whole, as {problem}; " +
                    $"to do without it, add --except {BackupNames.VolumeOf(member)}");
            }

            group.Add(manifest! with { Chunks = [] });
        }

        return ([.. group], null);
    }

    private void Add(Manifest[] group)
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
                    $"to restore that group at one moment, name {member.Id} alone, and then repeat this " +
                    "command; to give up the group's other volumes, name them with --except");
            }

            _chosen[volume] = member;
        }
    }

    private async Task NoteNewerAsync(Manifest chosen)
    {
        string newest = _byVolume[chosen.Source.Volume].Last();
        if (Begun.ContainsKey(chosen.Source.Volume) && newest != chosen.Id &&
            (await repository.ReadHeadAsync(newest, ended))?.Mark.Volume == chosen.Mark.Volume)
        {
            _notes.Add($"An earlier run has chosen {chosen.Id}, but there is {newest} now. To get that, " +
                "delete the restored volumes of its group, and repeat this command.");
        }
    }

    private async Task NoteNamesakeAsync(Manifest chosen)
    {
        string volume = chosen.Source.Volume;
        if (await repository.ReadHeadAsync(_byVolume[volume].First(), ended) is { } oldest &&
            oldest.Mark.Volume != chosen.Mark.Volume)
        {
            _notes.Add($"Several volumes have had the name {volume}. Check that {chosen.Id} is of the " +
                $"right one: qublk backup list {repository.Word} {volume}");
        }
    }

    private async Task NoteFormerGroupAsync(Manifest alone)
    {
        Manifest? grouped = await repository.ReadHeadsAsync(_byVolume[alone.Source.Volume].Reverse(), ended)
            .Select(one => one.Head)
            .FirstOrDefaultAsync(head => head?.Source.Group.Count(_chosen.ContainsKey) > 1, ended);
        if (grouped is not null)
        {
            _notes.Add(
                $"Backup {alone.Id} was made alone, so {Phrase.And(grouped.Source.Group)} will not be " +
                $"of one moment. If they must be, first restore {grouped.Id} by its name.");
        }
    }
}
