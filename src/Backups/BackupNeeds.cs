using Ublk.Backups.Packs;

namespace Ublk.Backups;

/// <param name="Manifest">Null if it is damaged, or gone; then there is no problem either.</param>
/// <param name="IsKnown">Whether all that the backup needs could be told.</param>
internal sealed record JudgedBackup(string Name, Manifest? Manifest, string? Problem, bool IsKnown);

/// <summary>
/// Compares the objects that backups need with a repository's list, without any key. A section that several
/// backups share is read once. Thread-safe.
/// </summary>
/// <param name="onNeeded">
/// Is told of each object, one at a time, at least when the first backup needs it.
/// </param>
internal sealed class BackupNeeds(
    BackupRepository repository, ChunkIndex stock, Action<ChunkName>? onNeeded = null)
{
    private readonly LoadCache<Blob, Tally> _sections = new(capacity: long.MaxValue);
    private readonly Lock _counting = new();

    /// <summary>
    /// Reads and judges backups, several at once unless there are chunks, whose manifests can be huge.
    /// </summary>
    public IAsyncEnumerable<JudgedBackup> JudgeAsync(IEnumerable<string> names, CancellationToken ended) =>
        ReadAhead.SelectAsync(
            names, stock.Objects.Values.All(one => one.IsPack) ? BackupRepository.InFlight : 1, JudgeAsync,
            ended);

    public async Task<JudgedBackup> JudgeAsync(string name, CancellationToken ended)
    {
        (Manifest? manifest, string? problem) = await repository.TryReadAsync(name, ended);
        return manifest is null ? new(name, null, problem, false) : await JudgeAsync(manifest, ended);
    }

    public async Task<JudgedBackup> JudgeAsync(Manifest manifest, CancellationToken ended)
    {
        List<Tally> tallies = await ReadAhead.SelectAsync(
            manifest.Layout.Needs(repository, manifest.SizeBytes), BackupRepository.InFlight,
            (list, _) => list.Index is { } shared
                ? _sections.GetAsync(shared, () => CountAsync(list, ended)) : CountAsync(list, ended),
            ended).ToListAsync(ended);
        if (tallies.Select(one => one.Unreadable).OfType<string>().FirstOrDefault() is { } unreadable)
        {
            return new(manifest.Id, manifest, $"an index cannot be read: {unreadable}", false);
        }

        (int lacking, int archived) = (tallies.Sum(one => one.Lacking), tallies.Sum(one => one.Archived));
        string lack = $"it lacks {lacking} of its {tallies.Sum(one => one.All)} " +
            manifest.Layout.ObjectsWord +
            (archived == 0 ? "" : $"; the store has moved {archived} of them to an archive class");
        return new(manifest.Id, manifest, lacking == 0 ? null : lack, true);
    }

    /// <summary>
    /// Why a backup cannot be restored, as far as that shows without reading all of it. Of an object that is
    /// damaged or cut short, it may need only the good part, so that is read. It needs the restore key.
    /// </summary>
    public async Task<string?> ObstacleToAsync(
        Manifest manifest, Attendance attendance, CancellationToken ended) =>
        await JudgeAsync(manifest, ended) is { Problem: null } ? null
            : await new Verification(repository, attendance)
                .ReadAsync(manifest, name => !stock.Has(name), ended);

    private Tally Count(IEnumerable<ChunkName> objects)
    {
        (int all, int lacking, int archived) = (0, 0, 0);
        lock (_counting)
        {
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
        }

        return new Tally(all, lacking, archived);
    }

    private async Task<Tally> CountAsync(ObjectList list, CancellationToken ended)
    {
        Tally index = Count(list.Index is { } blob ? [blob.Holder] : []);
        if (index.Archived > 0)
        {
            return index with { Unreadable = "the store has moved it to an archive class" };
        }

        try
        {
            return Count(await list.ReadAsync(ended));
        }
        catch (DamageException damage)
        {
            return index with { Unreadable = damage.Message };
        }
    }

    private readonly record struct Tally(int All, int Lacking, int Archived, string? Unreadable = null);
}
