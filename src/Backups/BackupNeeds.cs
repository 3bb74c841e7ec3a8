using Ublk.Backups.Packs;

namespace Ublk.Backups;

/// <summary>
/// Compares the objects that backups need with a repository's list, without any key. A section that several
/// backups share is read once. One call at a time.
/// </summary>
/// <param name="onNeeded">Is told of each object, at least when the first backup needs it.</param>
internal sealed class BackupNeeds(
    BackupRepository repository, ChunkIndex stock, Action<ChunkName>? onNeeded = null)
{
    private readonly Dictionary<Blob, Tally> _sections = [];

    /// <summary>What a backup lacks.</summary>
    /// <returns>The problem, or null; and whether all that the backup needs could be told.</returns>
    public async Task<(string? Problem, bool IsKnown)> JudgeAsync(Manifest manifest, CancellationToken ended)
    {
        IReadOnlyList<SectionEntry> sections = manifest.Sections ?? [];
        await foreach ((Blob index, SectionIndex? section, string? problem) in ReadAhead.SelectAsync(
            sections.Where(one => !_sections.ContainsKey(one.Index)), BackupRepository.InFlight,
            (one, token) => TryReadAsync(one, manifest.SizeBytes, token), ended))
        {
            _sections[index] =
                Count((section?.Packs ?? []).Append(index.Holder)) with { Unreadable = problem };
        }

        List<Tally> tallies = [.. sections.Select(one => _sections[one.Index])];
        tallies.Add(Count(manifest.Chunks.Select(chunk => chunk.Name)));
        if (tallies.Select(one => one.Unreadable).OfType<string>().FirstOrDefault() is { } unreadable)
        {
            return ($"an index cannot be read: {unreadable}", false);
        }

        (int lacking, int archived) = (tallies.Sum(one => one.Lacking), tallies.Sum(one => one.Archived));
        string lack = $"it lacks {lacking} of its {tallies.Sum(one => one.All)} " +
            (manifest.Format == 1 ? "chunks" : "packs") +
            (archived == 0 ? "" : $"; the store has moved {archived} of them to an archive class");
        return (lacking == 0 ? null : lack, true);
    }

    private Tally Count(IEnumerable<ChunkName> objects)
    {
        (int all, int lacking, int archived) = (0, 0, 0);
        foreach (ChunkName name in objects)
        {
            onNeeded?.Invoke(name);
            all++;
            if (!stock.Has(name))
            {
                lacking++;
                archived += stock.Objects.GetValueOrDefault(name).IsArchived ? 1 : 0;
            }
        }

        return new Tally(all, lacking, archived);
    }

    private async Task<(Blob, SectionIndex?, string?)> TryReadAsync(
        SectionEntry entry, long sizeBytes, CancellationToken ended)
    {
        if (stock.Objects.GetValueOrDefault(entry.Index.Holder).IsArchived && !stock.TrustsArchive)
        {
            return (entry.Index, null, "the store has moved it to an archive class");
        }

        try
        {
            return (entry.Index, await repository.ReadSectionAsync(entry, sizeBytes, ended), null);
        }
        catch (DamageException damage)
        {
            return (entry.Index, null, damage.Message);
        }
    }

    private readonly record struct Tally(int All, int Lacking, int Archived, string? Unreadable = null);
}
