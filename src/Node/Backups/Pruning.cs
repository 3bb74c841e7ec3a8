using Ublk.Node.Common;
using Ublk.Uring;

namespace Ublk.Node.Backups;

/// <summary>What a prune has done, or would do.</summary>
/// <param name="Deleted">The backups that go.</param>
/// <param name="Kept">Those that stay, of all volumes.</param>
/// <param name="DeletedChunks">The chunks that go.</param>
/// <param name="FreedBytes">The size of their objects.</param>
/// <param name="UnfinishedBytes">
/// The size of the chunks that no backup needs, but a run may go on with.
/// </param>
/// <param name="IsDryRun">Whether nothing was deleted.</param>
internal sealed record PruneReport(
    IReadOnlyList<string> Deleted, IReadOnlyList<string> Kept, int DeletedChunks, long FreedBytes,
    long UnfinishedBytes, bool IsDryRun);

/// <summary>What an operator wants deleted, beside the chunks that no backup needs.</summary>
/// <param name="Volume">The volume that <paramref name="Keep"/> applies to; null for each volume.</param>
/// <param name="Keep">The backups that stay; null for all.</param>
/// <param name="Delete">Backups that go in any case.</param>
/// <param name="TakesUnfinished">Whether the chunks of recent unfinished runs go too.</param>
internal sealed record PruneRequest(
    string? Volume, Retention? Keep, IReadOnlyList<string> Delete, bool TakesUnfinished);

/// <summary>Deletes backups, and then the chunks that no other needs.</summary>
internal sealed class Pruning(BackupRepository repository, Attendance attendance)
{
    // One volume's nightly prune must not undo another's run that goes on the next night.
    private static readonly TimeSpan s_grace = TimeSpan.FromDays(2);

    // Well within the margin of the lock: a deletion that is still being retried later could hit a run.
    private static readonly TimeSpan s_deletionLimit = LockName.Life / 5;

    /// <summary>Prunes, or says what that would do.</summary>
    /// <exception cref="DamageException">A manifest is damaged; nothing is deleted.</exception>
    public async Task<PruneReport> RunAsync(PruneRequest request, bool isDryRun, CancellationToken ended)
    {
        RepositoryLock held = await RepositoryLock.TakeAsync(
            repository.Store, isDryRun ? LockKind.Read : LockKind.Prune, attendance, ended)
            .ConfigureAwait(false);
        await using var releasing = held.ConfigureAwait(false);
        IReadOnlyList<string> all = await repository.BackupsAsync(ended).ConfigureAwait(false);
        ChunkStock stock = await repository.StockAsync(ended).ConfigureAwait(false);
        string[] kept = await KeptAsync(request, all, stock, ended).ConfigureAwait(false);
        string[] deleted = [.. all.Except(kept, StringComparer.Ordinal)];
        HashSet<ChunkName> needed = [], released = [];
        foreach (string name in kept)
        {
            needed.UnionWith(
                (await ReadAsync(name, ended).ConfigureAwait(false)).Chunks.Select(one => one.Name));
        }

        foreach (string name in deleted)
        {
            (Manifest? manifest, _) = await repository.TryReadAsync(name, ended).ConfigureAwait(false);
            released.UnionWith(manifest?.Chunks.Select(one => one.Name) ?? []);
        }

        // Chunks without any manifest may be a copy of a repository that is not complete yet.
        DateTimeOffset old = all.Count == 0 ? DateTimeOffset.MinValue
            : (held.TakenAt ?? attendance.Time.GetUtcNow()) - s_grace;
        ILookup<bool, ChunkName> goes = stock.Objects.Keys.Where(name => !needed.Contains(name)).ToLookup(
            name => request.TakesUnfinished || released.Contains(name) || stock.Objects[name].Written < old);
        HashSet<ChunkName> unused = [.. goes[true]];
        var report = new PruneReport(
            deleted, kept, unused.Count, unused.Sum(name => stock.Objects[name].SizeBytes),
            goes[false].Sum(name => stock.Objects[name].SizeBytes), isDryRun);
        if (isDryRun)
        {
            return report;
        }

        // In this order, a crash leaves no backup without its chunks, and no damaged chunk without its note.
        await DeleteAsync(deleted, repository.DeleteBackupAsync, held, ended).ConfigureAwait(false);
        await DeleteAsync(unused, repository.DeleteChunkAsync, held, ended).ConfigureAwait(false);
        await DeleteAsync(
            [.. stock.Damaged.Where(name => !needed.Contains(name)).Except(goes[false])],
            (name, token) => repository.NoteAsync(name, isDamaged: false, token), held, ended)
            .ConfigureAwait(false);
        await DeleteAsync(
            await repository.Store.ListAsync(DirectoryStore.Unfinished, ended).Select(found => found.Key)
                .Where(DirectoryStore.IsUnfinished).ToListAsync(ended).ConfigureAwait(false),
            repository.Store.DeleteAsync, held, ended).ConfigureAwait(false);
        return report;
    }

    private async Task<Manifest> ReadAsync(string name, CancellationToken ended)
    {
        (Manifest? manifest, string? problem) =
            await repository.TryReadAsync(name, ended).ConfigureAwait(false);
        return manifest ?? throw new DamageException(
            $"nothing is deleted, as nobody can tell which chunks {name} needs: " +
            $"{problem ?? "it is gone"}; put a good copy back, or give it up: qublk backup prune " +
            $"{repository.Word} --delete {ShellWord.Quote(name)}");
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

        List<Candidate> judged = [];
        foreach (string name in left.Where(
            name => request.Volume is null || BackupNames.VolumeOf(name) == request.Volume))
        {
            Manifest manifest = await ReadAsync(name, ended).ConfigureAwait(false);
            judged.Add(new Candidate(name, manifest.Mark.Volume, stock.ProblemOf(manifest) is null));
        }

        HashSet<string> kept = request.Keep.Kept(judged, attendance.Time.GetUtcNow());
        IEnumerable<string> expired = judged.Select(one => one.Name).Where(name => !kept.Contains(name));
        return [.. left.Except(expired, StringComparer.Ordinal)];
    }

    private async Task DeleteAsync<T>(
        IReadOnlyCollection<T> items, Func<T, CancellationToken, Task> delete, RepositoryLock held,
        CancellationToken ended)
    {
        if (items.Count == 0)
        {
            return;
        }

        int done = 0;
        await BackupRepository.ForEachAsync(items, async (item, _, token) =>
        {
            using var limit = new CancellationTokenSource(s_deletionLimit, attendance.Time);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, token);
            held.Require();
            try
            {
                await delete(item, both.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException late) when (limit.IsCancellationRequested)
            {
                throw new IOException($"{repository.Address} does not answer; repeat the prune later", late);
            }

            attendance.Progress((double)Interlocked.Increment(ref done) / items.Count);
        }, ended).ConfigureAwait(false);
        await repository.Store.FlushAsync(ended).ConfigureAwait(false);
    }
}
