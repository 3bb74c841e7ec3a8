using Ublk.Common;

namespace Ublk.Backups;

/// <summary>What a prune has done, or would do.</summary>
/// <param name="Deleted">The backups that go.</param>
/// <param name="Kept">Those that stay, of all volumes.</param>
/// <param name="DeletedChunks">The chunks and packs that go.</param>
/// <param name="FreedBytes">The size of their objects.</param>
/// <param name="UnfinishedBytes">
/// The size of the chunks that stay although no backup needs them: no deleted backup has released them.
/// </param>
/// <param name="IsDryRun">Whether nothing was deleted.</param>
internal sealed record PruneReport(
    IReadOnlyList<string> Deleted, IReadOnlyList<string> Kept, int DeletedChunks, long FreedBytes,
    long UnfinishedBytes, bool IsDryRun)
{
    /// <summary>The backups that stay and are not whole.</summary>
    internal IReadOnlyList<string> Damaged { get; init; } = [];

    /// <summary>Why it frees nothing; null if nothing hinders that.</summary>
    internal string? Obstacle { get; init; }
}

/// <summary>What an operator wants deleted, with the chunks that only those backups need.</summary>
/// <param name="Volume">The volume that <paramref name="Keep"/> applies to; null for each volume.</param>
/// <param name="Keep">The backups that stay; null for all.</param>
/// <param name="Delete">Backups that go in any case.</param>
/// <param name="TakesUnfinished">Whether the chunks that no manifest names go too.</param>
internal sealed record PruneRequest(
    string? Volume, Retention? Keep, IReadOnlyList<string> Delete, bool TakesUnfinished)
{
    /// <summary>
    /// The schedules to whose backups <see cref="Keep"/> is confined; none for all backups.
    /// </summary>
    public IReadOnlyList<BackupOwner> Owners { get; init; } = [];

    /// <summary>Whether the data of unfinished runs goes, although the next runs could use it.</summary>
    public bool GivesUpRuns { get; init; }

    /// <summary>Whether the operator vouches that nothing else begins to use the repository.</summary>
    public bool SkipsLock { get; init; }
}

/// <summary>Deletes backups, and then the chunks and packs that no other needs.</summary>
internal sealed class Pruning(BackupRepository repository, Attendance attendance)
{
    private const string Unreadable = "it cannot be read";

    // Well within the margin of the lock: a deletion that is still being retried later could hit a run.
    private static readonly TimeSpan s_deletionLimit = LockName.Life / 5;

    // For each backup of which nobody can tell what it needs, the reason.
    private readonly SortedDictionary<string, string> _unknown = new(StringComparer.Ordinal);
    private readonly HashSet<string> _damaged = new(StringComparer.Ordinal);

    /// <summary>Deletes what earlier runs have left, unless the repository is in use or refuses.</summary>
    /// <param name="isFull">Whether the space is needed more than what unfinished runs have stored.</param>
    public static async Task TidyAsync(
        BackupRepository repository, bool isFull, TimeProvider time, CancellationToken ended)
    {
        async Task PruneAsync()
        {
            if (isFull ||
                await new UnfinishedRuns(repository).OverAsync(default, givesUpAll: false, ended) is not [])
            {
                _ = await new Pruning(repository, new Attendance(time, Wait: TimeSpan.Zero)).RunAsync(
                    new(Volume: null, Keep: null, [], TakesUnfinished: false) { GivesUpRuns = isFull },
                    isDryRun: false, ended);
            }
        }

        await PruneAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    /// <summary>Prunes, or says what that would do. Once for each instance.</summary>
    public async Task<PruneReport> RunAsync(PruneRequest request, bool isDryRun, CancellationToken ended)
    {
        RepositoryLock held = await LockAsync(request, isDryRun, ended);
        await using var releasing = held;
        IReadOnlyList<string> all = await repository.BackupsAsync(ended);
        HashSet<string> spared = await repository.ProtectedAsync(ended);
        Dictionary<string, Manifest> heads = await HeadsAsync(request, all, ended);
        DateTimeOffset now = attendance.Time.GetUtcNow();
        var expiry =
            new Expiry(request, [.. all.Where(name => !_unknown.ContainsKey(name))], heads, spared, now);
        var runs = new UnfinishedRuns(repository);
        List<RunPeriod> over = await runs.OverAsync(
            now - UnfinishedRuns.Life, request.GivesUpRuns || request.TakesUnfinished, ended);

        // Damage only ever keeps more. An operator is also told of the objects that no backup needs.
        if (request.Owners.Count > 0 && over is [] && expiry.Kept(damaged: []).Count == all.Count)
        {
            return new PruneReport([], all, 0, 0, 0, isDryRun);
        }

        ChunkIndex stock = await repository.StockAsync(ended);
        HashSet<string> kept = await KeepAsync(expiry, stock, ended);
        HashSet<ChunkName> unused =
            await ReleaseAsync([.. all.Except(kept, StringComparer.Ordinal)], request, stock, ended);
        List<RunPeriod> finished = await runs.FinishedAsync(ended);
        unused.UnionWith(
            from one in stock.Objects
            where !one.Value.IsNeeded && over.Exists(period => period.Covers(one.Value.Written))
            where !finished.Exists(period => period.Covers(one.Value.Written))
            select one.Key);

        // Any backup may share its objects. Their times tell nothing: a copy or a rewrite changes them.
        if (_unknown.Count > 0)
        {
            kept.UnionWith(all.Except(request.Delete, StringComparer.Ordinal));
            (unused, over) = ([], []);
        }

        string[] deleted = [.. all.Where(name => !kept.Contains(name))];
        long freedBytes = unused.Sum(name => (long)stock.Objects[name].SizeBytes);
        long unneededBytes = stock.Objects.Values.Where(one => !one.IsNeeded).Sum(one => (long)one.SizeBytes);
        var report = new PruneReport(
            deleted, [.. all.Where(kept.Contains)], unused.Count, freedBytes,
            _unknown.Count == 0 ? unneededBytes - freedBytes : 0, isDryRun)
        {
            Damaged = [.. _damaged.Union(_unknown.Keys, StringComparer.Ordinal)], Obstacle = Obstacle(),
        };
        if (!isDryRun)
        {
            await DeleteAllAsync(deleted, unused, stock, spared, held, ended);
            await DeleteAsync(
                [.. over.SelectMany(period => period.Keys)], repository.Store.DeleteAsync, held, ended);
        }

        return report;
    }

    // In this order, a crash leaves no backup without its data, and no damaged object without its note.
    private async Task DeleteAllAsync(
        string[] deleted, HashSet<ChunkName> unused, ChunkIndex stock, HashSet<string> spared,
        RepositoryLock held, CancellationToken ended)
    {
        await DeleteAsync(deleted, repository.DeleteBackupAsync, held, ended);
        await DeleteAsync(
            [.. unused.Select(name => repository.KeyOf(name, stock.Objects[name].IsPack))],
            repository.Store.DeleteAsync, held, ended);
        await DeleteAsync(
            [.. deleted.Where(spared.Contains)],
            (name, token) => repository.ProtectAsync(name, isProtected: false, token), held, ended);
        await DeleteAsync(
            [.. stock.Damaged.Where(name => unused.Contains(name) || !stock.Objects.ContainsKey(name))],
            (name, token) => repository.NoteAsync(name, isDamaged: false, token), held, ended);
        await DeleteAsync(
            await repository.Store.ListAsync(DirectoryStore.Unfinished, ended).Select(found => found.Key)
                .Where(DirectoryStore.IsUnfinished).ToListAsync(ended),
            repository.Store.DeleteAsync, held, ended);
    }

    private async Task<RepositoryLock> LockAsync(PruneRequest request, bool isDryRun, CancellationToken ended)
    {
        try
        {
            return await (request.SkipsLock
                ? RepositoryLock.WithoutWritingAsync(repository.Store, attendance.Time, ended)
                : RepositoryLock.TakeAsync(
                    repository.Store, isDryRun ? LockKind.Read : LockKind.Prune, attendance, ended));
        }
        catch (IOException refusal) when (!request.SkipsLock && repository.Store is not DirectoryStore)
        {
            throw new CommandException(ExitCodes.Of(refusal) ?? ExitCode.Failure, refusal.Message,
                "if the store is full, make sure that no backup begins meanwhile, and add --no-lock");
        }
    }

    // The first lines of the backups that retention judges.
    private async Task<Dictionary<string, Manifest>> HeadsAsync(
        PruneRequest request, IReadOnlyList<string> all, CancellationToken ended)
    {
        if (request is { Volume: { } volume, Owners: [] } &&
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

        Dictionary<string, Manifest> heads = new(StringComparer.Ordinal);
        await foreach ((string name, Manifest? head) in repository.ReadHeadsAsync(
            request.Keep is null ? [] : all.Except(request.Delete, StringComparer.Ordinal), ended))
        {
            (Manifest? whole, string? problem) =
                head?.Id == name ? (head, null) : await repository.TryReadAsync(name, ended);
            if (whole is null)
            {
                _unknown[name] = problem ?? Unreadable;
                continue;
            }

            heads[name] = whole;
        }

        return heads;
    }

    private string? Obstacle() => _unknown.Count == 0 ? null
        : $"nobody can tell which data {Phrase.Some([.. _unknown.Keys])} may need " +
            $"({_unknown.Values.First()}), so nothing else is deleted until that is mended or deleted; " +
            $"see: qublk backup list {repository.Word}";

    // Reads each backup that stays, once. One that turns out to be damaged may keep an older one too.
    private async Task<HashSet<string>> KeepAsync(Expiry expiry, ChunkIndex stock, CancellationToken ended)
    {
        var needs = new BackupNeeds(repository, stock, name =>
        {
            if (stock.Objects.TryGetValue(name, out ListedObject found))
            {
                stock.Objects[name] = found with { IsNeeded = true };
            }
        });
        HashSet<string> kept = new(StringComparer.Ordinal);
        string[] Unread() => [.. expiry.Kept(_damaged).Except(kept, StringComparer.Ordinal)];
        for (string[] unread = Unread(); unread is not []; unread = Unread())
        {
            await foreach (JudgedBackup backup in needs.JudgeAsync(unread, ended))
            {
                _ = kept.Add(backup.Name);
                _ = backup.Problem is not null && _damaged.Add(backup.Name);
                _ = !backup.IsKnown && _unknown.TryAdd(backup.Name, backup.Problem ?? Unreadable);
            }
        }

        return kept;
    }

    // An object without any manifest stays here, because its manifest may be on its way.
    private async Task<HashSet<ChunkName>> ReleaseAsync(
        string[] deleted, PruneRequest request, ChunkIndex stock, CancellationToken ended)
    {
        bool IsUnneeded(ChunkName name) => stock.Objects.TryGetValue(name, out var found) && !found.IsNeeded;
        HashSet<ChunkName> unused = request.TakesUnfinished ? [.. stock.Objects.Keys.Where(IsUnneeded)] : [];
        var needs = new BackupNeeds(repository, stock, name => _ = IsUnneeded(name) && unused.Add(name));
        await foreach (JudgedBackup backup in needs.JudgeAsync(deleted, ended))
        {
            if (backup.Manifest is null && !request.Delete.Contains(backup.Name, StringComparer.Ordinal))
            {
                // Its first lines, by which it has expired, may be wrong.
                _unknown[backup.Name] = backup.Problem ?? Unreadable;
            }
        }

        return unused;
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
