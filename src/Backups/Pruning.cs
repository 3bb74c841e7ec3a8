using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Backups;

/// <summary>What a prune has done, or would do.</summary>
/// <param name="Deleted">The backups that go.</param>
/// <param name="Kept">Those that stay, of all volumes.</param>
/// <param name="DeletedChunks">The chunks that go.</param>
/// <param name="FreedBytes">The size of their objects.</param>
/// <param name="UnfinishedBytes">
/// The size of the chunks that stay although no backup needs them: no deleted backup has released them.
/// </param>
/// <param name="IsDryRun">Whether nothing was deleted.</param>
internal sealed record PruneReport(
    IReadOnlyList<string> Deleted, IReadOnlyList<string> Kept, int DeletedChunks, long FreedBytes,
    long UnfinishedBytes, bool IsDryRun);

/// <summary>What an operator wants deleted, with the chunks that only those backups need.</summary>
/// <param name="Volume">The volume that <paramref name="Keep"/> applies to; null for each volume.</param>
/// <param name="Keep">The backups that stay; null for all.</param>
/// <param name="Delete">Backups that go in any case.</param>
/// <param name="TakesUnfinished">Whether the chunks that no manifest names go too.</param>
internal sealed record PruneRequest(
    string? Volume, Retention? Keep, IReadOnlyList<string> Delete, bool TakesUnfinished)
{
    /// <summary>The schedule to whose backups <see cref="Keep"/> is confined; null for all backups.</summary>
    public BackupOwner? Owner { get; init; }
}

/// <summary>Deletes backups, and then the chunks that no other needs.</summary>
internal sealed class Pruning(BackupRepository repository, Attendance attendance)
{
    // Well within the margin of the lock: a deletion that is still being retried later could hit a run.
    private static readonly TimeSpan s_deletionLimit = LockName.Life / 5;

    /// <summary>Prunes, or says what that would do.</summary>
    /// <exception cref="DamageException">A manifest is damaged; nothing is deleted.</exception>
    public async Task<PruneReport> RunAsync(PruneRequest request, bool isDryRun, CancellationToken ended)
    {
        RepositoryLock held = await RepositoryLock.TakeAsync(
            repository.Store, isDryRun ? LockKind.Read : LockKind.Prune, attendance, ended);
        await using var releasing = held;
        IReadOnlyList<string> all = await repository.BackupsAsync(ended);
        ChunkIndex stock = await repository.StockAsync(ended);
        HashSet<string> spared = await repository.ProtectedAsync(ended);
        string[] kept = await KeptAsync(request, all, spared, stock, ended);
        string[] deleted = [.. all.Except(kept, StringComparer.Ordinal)];

        // The stock shrinks to the chunks that no manifest names, so that no second list of all is needed.
        foreach (string name in kept)
        {
            foreach (ChunkEntry chunk in (await ReadAsync(name, all, ended)).Chunks)
            {
                _ = stock.Objects.Remove(chunk.Name);
                _ = stock.Damaged.Remove(chunk.Name);
            }
        }

        (List<ChunkName> unused, long freedBytes) =
            await ReleaseAsync(deleted, request.TakesUnfinished, stock, ended);
        var report =
            new PruneReport(deleted, kept, unused.Count, freedBytes, stock.Objects.Values.Sum(), isDryRun);
        if (isDryRun)
        {
            return report;
        }

        // In this order, a crash leaves no backup without its chunks, and no damaged chunk without its note.
        await DeleteAsync(deleted, repository.DeleteBackupAsync, held, ended);
        await DeleteAsync(unused, repository.DeleteChunkAsync, held, ended);
        await DeleteAsync(
            [.. deleted.Where(spared.Contains)],
            (name, token) => repository.ProtectAsync(name, isProtected: false, token), held, ended);
        await DeleteAsync(
            [.. stock.Damaged.Where(name => !stock.Objects.ContainsKey(name))],
            (name, token) => repository.NoteAsync(name, isDamaged: false, token), held, ended);
        await DeleteAsync(
            await repository.Store.ListAsync(DirectoryStore.Unfinished, ended).Select(found => found.Key)
                .Where(DirectoryStore.IsUnfinished).ToListAsync(ended),
            repository.Store.DeleteAsync, held, ended);
        return report;
    }

    // A chunk without any manifest may be a run's that was cut off, or its manifest may be on its way.
    private async Task<(List<ChunkName> Names, long Bytes)> ReleaseAsync(
        string[] deleted, bool takesAll, ChunkIndex unneeded, CancellationToken ended)
    {
        List<ChunkName> names = [];
        long bytes = 0;
        void Release(IEnumerable<ChunkName> chunks)
        {
            foreach (ChunkName chunk in chunks)
            {
                if (unneeded.Objects.Remove(chunk, out long size))
                {
                    names.Add(chunk);
                    bytes += size;
                }
            }
        }

        Release(takesAll ? unneeded.Objects.Keys : []);
        foreach (string name in deleted.Where(_ => unneeded.Objects.Count > 0))
        {
            (Manifest? manifest, _) = await repository.TryReadAsync(name, ended);
            Release(manifest?.Chunks.Select(one => one.Name) ?? []);
        }

        return (names, bytes);
    }

    // The advice names all damaged manifests, because any one that is left would stop the next prune.
    private async Task<Manifest> ReadAsync(string name, IReadOnlyList<string> all, CancellationToken ended)
    {
        (Manifest? manifest, string? problem) = await repository.TryReadAsync(name, ended);
        if (manifest is not null)
        {
            return manifest;
        }

        List<string> damaged = [];
        foreach (string other in all)
        {
            if (other == name || await repository.TryReadAsync(other, ended) is (null, { }))
            {
                damaged.Add(ShellWord.Quote(other));
            }
        }

        string names = string.Join(" --delete ", damaged);
        throw new DamageException(
            $"nothing is deleted, as nobody can tell which chunks {name} needs: {problem ?? "it is gone"}; " +
            "put good copies back, or give up the damaged backups: qublk backup prune " +
            $"{repository.Word} --delete {names}");
    }

    private async Task<string[]> KeptAsync(
        PruneRequest request, IReadOnlyList<string> all, HashSet<string> spared, ChunkIndex stock,
        CancellationToken ended)
    {
        if (request is { Volume: { } volume, Owner: null } &&
            !all.Any(name => BackupNames.VolumeOf(name) == volume))
        {
            throw BackupNames.Missing(volume, repository.Address);
        }

        // A volume's name would mean its newest backup, which is seldom what its user wants to lose.
        if (request.Delete.FirstOrDefault(name => !all.Contains(name, StringComparer.Ordinal)) is { } unknown)
        {
            throw new CommandException(ExitCode.NotFound,
                $"--delete needs the full name of a backup, and none is called '{unknown}'",
                $"see: qublk backup list {repository.Word}");
        }

        string[] left = [.. all.Except(request.Delete, StringComparer.Ordinal)];
        if (request.Keep is null)
        {
            return left;
        }

        // A schedule knows its backups by the volume's ID, so also those from before a rename.
        string? only = request.Owner is null ? request.Volume : null;
        List<Candidate> judged = [];
        foreach (string name in left.Where(
            name => !spared.Contains(name) && (only is null || BackupNames.VolumeOf(name) == only)))
        {
            Manifest manifest = await ReadAsync(name, all, ended);
            if (request.Owner is null || request.Owner.Governs(manifest.Source.Owner))
            {
                judged.Add(new Candidate(name, manifest.Mark.Volume, stock.ProblemOf(manifest) is null)
                {
                    CountedAs = request.Volume,
                });
            }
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
        await repository.ForEachAsync(items, async (item, _, token) =>
        {
            using var limit = new CancellationTokenSource(s_deletionLimit, attendance.Time);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, token);
            held.Require();
            try
            {
                await delete(item, both.Token);
            }
            catch (OperationCanceledException late) when (limit.IsCancellationRequested)
            {
                throw new IOException($"{repository.Address} does not answer; repeat the prune later", late);
            }

            attendance.Progress((double)Interlocked.Increment(ref done) / items.Count);
        }, ended);
        await repository.Store.FlushAsync(ended);
    }
}
