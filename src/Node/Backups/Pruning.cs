using Ublk.Node.Common;
using Ublk.Uring;

namespace Ublk.Node.Backups;

/// <summary>What a prune has done, or would do.</summary>
/// <param name="Deleted">The backups that go.</param>
/// <param name="Kept">Those that stay, of all volumes.</param>
/// <param name="DeletedChunks">The chunks that no backup needs then.</param>
/// <param name="FreedBytes">The size of their objects.</param>
/// <param name="IsDryRun">Whether nothing was deleted.</param>
internal sealed record PruneReport(
    IReadOnlyList<string> Deleted, IReadOnlyList<string> Kept, int DeletedChunks, long FreedBytes, bool IsDryRun);

/// <summary>What an operator wants deleted, beside the chunks that no backup needs.</summary>
/// <param name="Volume">The volume that <paramref name="Keep"/> applies to; null for each volume.</param>
/// <param name="Keep">The backups that stay; null for all.</param>
/// <param name="Delete">Backups that go in any case.</param>
internal sealed record PruneRequest(string? Volume, Retention? Keep, IReadOnlyList<string> Delete);

/// <summary>Deletes backups, and then the chunks that no other needs.</summary>
internal sealed class Pruning(BackupRepository repository, Attendance attendance)
{
    /// <summary>Prunes, or says what that would do.</summary>
    /// <exception cref="DamageException">Nobody can tell which chunks a backup needs; nothing is deleted.</exception>
    public async Task<PruneReport> RunAsync(PruneRequest request, bool isDryRun, CancellationToken ended)
    {
        RepositoryLock held = await RepositoryLock.TakeAsync(
            repository.Store, isDryRun ? LockKind.Read : LockKind.Prune, attendance, ended).ConfigureAwait(false);
        await using var releasing = held.ConfigureAwait(false);
        IReadOnlyList<string> all = await repository.BackupsAsync(ended).ConfigureAwait(false);
        ChunkStock stock = await repository.StockAsync(ended).ConfigureAwait(false);
        string[] kept = await KeptAsync(request, all, stock, ended).ConfigureAwait(false);
        HashSet<ChunkName> needed = [];
        foreach (string name in kept)
        {
            (Manifest? manifest, string? problem) = await repository.TryReadAsync(name, ended).ConfigureAwait(false);
            needed.UnionWith((manifest ?? throw new DamageException(
                $"nothing is deleted, as nobody can tell which chunks {name} needs: {problem ?? "it is gone"}; " +
                $"put a good copy back, or give it up: qublk backup prune {repository.Word} --delete " +
                ShellWord.Quote(name))).Chunks.Select(chunk => chunk.Name));
        }

        ChunkName[] unused = [.. stock.Sizes.Keys.Where(name => !needed.Contains(name))];
        var report = new PruneReport(
            [.. all.Except(kept, StringComparer.Ordinal)], kept, unused.Length,
            unused.Sum(name => stock.Sizes[name]), isDryRun);
        if (isDryRun)
        {
            return report;
        }

        // In this order, a crash leaves no backup without its chunks, and no damaged chunk without its note.
        await DeleteAsync(report.Deleted, repository.DeleteBackupAsync, held, ended).ConfigureAwait(false);
        await DeleteAsync(unused, repository.DeleteChunkAsync, held, ended).ConfigureAwait(false);
        await DeleteAsync(
            [.. stock.Damaged.Where(name => !needed.Contains(name))],
            (name, token) => repository.NoteAsync(name, isDamaged: false, token), held, ended).ConfigureAwait(false);
        await DeleteAsync(
            await repository.Store.ListAsync(DirectoryStore.Unfinished, ended).Select(found => found.Key)
                .Where(DirectoryStore.IsUnfinished).ToListAsync(ended).ConfigureAwait(false),
            repository.Store.DeleteAsync, held, ended).ConfigureAwait(false);
        return report;
    }

    private async Task<string[]> KeptAsync(
        PruneRequest request, IReadOnlyList<string> all, ChunkStock stock, CancellationToken ended)
    {
        if (request.Volume is { } volume && !all.Any(name => BackupNames.VolumeOf(name) == volume))
        {
            throw BackupNames.Missing(volume, repository.Address);
        }

        // A volume's name would mean its newest backup, which is seldom what its user wants to lose.
        if (request.Delete.FirstOrDefault(name => !all.Contains(name, StringComparer.Ordinal)) is { } unknown)
        {
            throw new CommandException(ExitCode.NotFound, "--delete needs the full name of a " +
                $"backup, and none is called '{unknown}'; see: qublk backup list {repository.Word}");
        }

        string[] left = [.. all.Except(request.Delete, StringComparer.Ordinal)];
        if (request.Keep is null)
        {
            return left;
        }

        string[] judged =
        [
            .. left.Where(name => BackupNames.TimeOf(name) is not null &&
                (request.Volume is null || BackupNames.VolumeOf(name) == request.Volume)),
        ];
        HashSet<string> whole = new(StringComparer.Ordinal), unread = new(StringComparer.Ordinal);
        foreach (string name in judged)
        {
            (Manifest? manifest, _) = await repository.TryReadAsync(name, ended).ConfigureAwait(false);
            _ = manifest is null ? unread.Add(name) : stock.ProblemOf(manifest) is null && whole.Add(name);
        }

        // One that could not be read just now may be whole, and the one to keep.
        HashSet<string> kept = request.Keep.Kept(judged, whole.Contains);
        kept.UnionWith(request.Keep.Kept(judged, name => whole.Contains(name) || unread.Contains(name)));
        return [.. left.Except(judged.Where(name => !kept.Contains(name)), StringComparer.Ordinal)];
    }

    private async Task DeleteAsync<T>(
        IReadOnlyList<T> items, Func<T, CancellationToken, Task> delete, RepositoryLock held,
        CancellationToken ended)
    {
        if (items.Count == 0)
        {
            return;
        }

        int done = 0;
        await BackupRepository.ForEachAsync(items, async (item, _, token) =>
        {
            held.Require();
            await delete(item, token).ConfigureAwait(false);
            attendance.Progress((double)Interlocked.Increment(ref done) / items.Count);
        }, ended).ConfigureAwait(false);
        await repository.Store.FlushAsync(ended).ConfigureAwait(false);
    }
}
