namespace Ublk.Backups;

/// <summary>
/// Decides which backups a prune keeps. Retention keeps all of a group or none. No I/O.
/// </summary>
/// <param name="all">The names of all backups.</param>
/// <param name="heads">The first lines of those that retention judges.</param>
/// <param name="spared">The protected backups.</param>
internal sealed class Expiry(
    PruneRequest request, IReadOnlyList<string> all, IReadOnlyDictionary<string, Manifest> heads,
    IReadOnlySet<string> spared, DateTimeOffset now)
{
    private readonly ILookup<string, BackupOwner> _owners =
        request.Owners.ToLookup(owner => owner.Schedule, StringComparer.Ordinal);

    /// <param name="damaged">The backups that are known not to be whole.</param>
    /// <param name="countsNext">Whether each series is judged as if it had a new backup.</param>
    public HashSet<string> Kept(HashSet<string> damaged, bool countsNext = false)
    {
        HashSet<string> kept = new(all, StringComparer.Ordinal);
        kept.ExceptWith(request.Delete);
        if (request.Keep is null)
        {
            return kept;
        }

        // Each member of a group counts in its own volume's series, so a volume that has left the group keeps
        // its last backups. A schedule knows its backups by the volume's ID, so also those before a rename.
        Candidate[] judged =
        [
            .. from name in kept.Where(IsJudged).SelectMany(GroupOf).Distinct(StringComparer.Ordinal)
               where kept.Contains(name) && !GroupOf(name).Any(spared.Contains)
               let isWhole = GroupOf(name).All(member => kept.Contains(member) && !damaged.Contains(member))
               select new Candidate(name, heads[name].Mark.Volume, isWhole)
               {
                   CountedAs = request.Owners.Count > 0 ? heads[name].Source.Owner?.Schedule : null,
               },
        ];
        IEnumerable<Candidate> next = judged.Where(_ => countsNext)
            .DistinctBy(one => (one.CountedAs, one.Volume))
            .Select(one => one with { Name = BackupNames.Of("next backup", now), IsWhole = true });
        IEnumerable<string> retained =
            request.Keep.Kept([.. judged, .. next], now).Where(heads.ContainsKey).SelectMany(GroupOf);
        kept.ExceptWith(judged.Select(one => one.Name).Except(retained, StringComparer.Ordinal));
        return kept;
    }

    private IEnumerable<string> GroupOf(string name) => heads[name].Source.Members.Append(name);

    private bool IsJudged(string name)
    {
        if (request.Owners.Count == 0)
        {
            return request.Volume is null || BackupNames.VolumeOf(name) == request.Volume;
        }

        return heads[name].Source.Owner is { } maker &&
            _owners[maker.Schedule].Any(owner => owner.Governs(maker));
    }
}
