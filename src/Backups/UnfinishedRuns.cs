using Ublk.Wire.Ids;

namespace Ublk.Backups;

/// <summary>When some runs have written, by the store's clock.</summary>
/// <param name="Keys">The objects that record this.</param>
internal sealed record RunPeriod(DateTimeOffset From, DateTimeOffset To, string[] Keys)
{
    public bool Covers(DateTimeOffset written) => From <= written && written <= To;
}

/// <summary>
/// Keeps track of the data of runs that have not ended. It stays for the volume's next run, and then goes. A
/// store tells when an object was written, so a few empty objects stand in for a list.
/// </summary>
internal sealed class UnfinishedRuns(BackupRepository repository)
{
    private const string Markers = "unfinished/", Checkpoints = "checkpoints/", Leftovers = "leftovers/";
    private const string Finished = "finished/";

    /// <summary>How long an unfinished run is awaited. Its volume may have been deleted.</summary>
    public static readonly TimeSpan Life = TimeSpan.FromDays(30);

    private IObjectStore Store => repository.Store;

    /// <summary>Notes that the data of some volumes is about to be written.</summary>
    /// <returns>Whether an earlier run of one of them has not ended.</returns>
    public async Task<bool> BeginAsync(IReadOnlyList<VolumeId> volumes, CancellationToken ended)
    {
        Dictionary<string, DateTimeOffset> markers = await TimesInAsync(Markers, ended);
        foreach (VolumeId volume in volumes.Where(volume => !markers.ContainsKey($"{volume}")))
        {
            await Store.PutAsync($"{Markers}{volume}", ReadOnlyMemory<byte>.Empty, ended);
        }

        return volumes.Any(volume => markers.ContainsKey($"{volume}"));
    }

    /// <summary>Notes that they have their backups.</summary>
    /// <param name="hasLeftovers">Whether something was written for them that no backup may need.</param>
    public async Task EndAsync(IReadOnlyList<VolumeId> volumes, bool hasLeftovers)
    {
        Dictionary<string, DateTimeOffset> markers = await TimesInAsync(Markers, default);
        string[] own = [.. volumes.Select(volume => $"{volume}")];
        DateTimeOffset earliest = (await PeriodsInAsync(Leftovers, default)).Select(one => one.From)
            .Concat(markers.ExceptBy(hasLeftovers ? [] : own, one => one.Key, StringComparer.Ordinal)
                .Select(one => one.Value))
            .Append(DateTimeOffset.MaxValue).Min();
        foreach (string volume in own)
        {
            // A key that may not delete fails here, and so no prune is tried with it.
            await Store.DeleteAsync(Markers + volume, default);
            await Store.DeleteAsync(Checkpoints + volume, default);
            if (markers.TryGetValue(volume, out DateTimeOffset begun) &&
                (hasLeftovers || earliest < DateTimeOffset.MaxValue))
            {
                string key = (hasLeftovers ? Leftovers : Finished) + BackupNames.TextOf(begun);
                await Store.PutAsync(key, ReadOnlyMemory<byte>.Empty, default);
            }
        }

        foreach (RunPeriod stale in (await FinishedAsync(default)).Where(one => one.To < earliest))
        {
            await Store.DeleteAsync(stale.Keys[0], default);
        }
    }

    /// <summary>
    /// The periods of runs that have ended well beside unfinished ones. Their objects are no leftovers, even
    /// if their manifests are missing.
    /// </summary>
    public Task<List<RunPeriod>> FinishedAsync(CancellationToken ended) => PeriodsInAsync(Finished, ended);

    /// <summary>Stores the manifest of a volume's first part. Its packs must have been put before.</summary>
    public async Task SaveCheckpointAsync(Manifest part, CancellationToken ended)
    {
        await Store.FlushAsync(ended);
        await Store.PutAsync($"{Checkpoints}{part.Mark.Volume}", part.ToFile(repository.NamingKey), ended);
        await Store.FlushAsync(ended);
    }

    /// <summary>Null if the volume has no checkpoint that can be used.</summary>
    public async Task<Manifest?> CheckpointOfAsync(VolumeId volume, CancellationToken ended) =>
        await repository.TryReadAsync($"{Checkpoints}{volume}", backup: null, ended) is ({ } part, _) &&
        part.Mark.Volume == volume ? part : null;

    /// <summary>The periods whose objects no run will use, unless a backup names them.</summary>
    /// <param name="oldest">A run that was last active before this is given up.</param>
    /// <param name="givesUpAll">Whether all unfinished runs are.</param>
    public async Task<List<RunPeriod>> OverAsync(
        DateTimeOffset oldest, bool givesUpAll, CancellationToken ended)
    {
        List<RunPeriod> periods = await PeriodsInAsync(Leftovers, ended);
        Dictionary<string, DateTimeOffset> checkpoints = await TimesInAsync(Checkpoints, ended);
        Dictionary<string, DateTimeOffset> markers = await TimesInAsync(Markers, ended);

        // That of a restored volume which nobody backs up has no data of its own.
        periods.AddRange(checkpoints.Where(one => one.Value < oldest && !markers.ContainsKey(one.Key)).Select(
            one => new RunPeriod(DateTimeOffset.MaxValue, DateTimeOffset.MinValue, [Checkpoints + one.Key])));
        DateTimeOffset? awaited = null;
        foreach ((string volume, DateTimeOffset begun) in markers)
        {
            if (givesUpAll || checkpoints.GetValueOrDefault(volume, begun) < oldest)
            {
                periods.Add(new(begun, DateTimeOffset.MaxValue, [Checkpoints + volume, Markers + volume]));
            }
            else if (awaited is null || begun < awaited)
            {
                awaited = begun;
            }
        }

        return periods.FindAll(period => awaited is null || period.To < awaited);
    }

    private async Task<List<RunPeriod>> PeriodsInAsync(string folder, CancellationToken ended) =>
    [
        .. (await TimesInAsync(folder, ended)).Select(one => new RunPeriod(
            BackupNames.ParseTime(one.Key) ?? DateTimeOffset.MaxValue, one.Value, [folder + one.Key])),
    ];

    private ValueTask<Dictionary<string, DateTimeOffset>> TimesInAsync(
        string folder, CancellationToken ended) =>
        Store.ListAsync(folder, ended).ToDictionaryAsync(
            found => found.Key[folder.Length..], found => found.Written, StringComparer.Ordinal, ended);
}
