using System.Runtime.CompilerServices;
using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;
using Ublk.Wire.Ids;

namespace Ublk.Backups;

/// <summary>What a run has done.</summary>
internal sealed record RunReport
{
    public required string Repository { get; init; }

    /// <summary>The new backup.</summary>
    public required string Backup { get; init; }

    public required DateTimeOffset TakenAt { get; init; }

    /// <summary>Whether no retention deletes it.</summary>
    public required bool IsProtected { get; init; }

    /// <summary>The backup since which changes were read; null if all data was read.</summary>
    public string? Parent { get; init; }

    /// <summary>Why all data was read; null for an increment.</summary>
    public string? WhyFull { get; init; }

    public required long SizeBytes { get; init; }

    /// <summary>The chunks that are not holes.</summary>
    public required long DataBytes { get; init; }

    /// <summary>Read from the volume.</summary>
    public required long ReadBytes { get; init; }

    /// <summary>The size of the new packs.</summary>
    public required long StoredBytes { get; init; }

    /// <summary>Their number.</summary>
    public required int StoredChunks { get; init; }

    /// <summary>Of these, the ones that had been found damaged.</summary>
    public required int MendedChunks { get; init; }

    /// <summary>The size of the older packs that it has checked.</summary>
    public long CheckedBytes { get; init; }

    /// <summary>How many of those were damaged. Older backups may need them.</summary>
    public int DamagedPacks { get; init; }

    public required double Seconds { get; init; }

    /// <summary>The backup's format.</summary>
    public int Format { get; } = CheckedText.NewestFormat;

    /// <summary>For a group, the backups of its other volumes; else null.</summary>
    public IReadOnlyList<RunReport>? Others { get; init; }
}

/// <summary>A volume that is to be backed up.</summary>
internal sealed record BackupInput(IFrozenImage Image, BackupSource Source);

/// <summary>
/// Stores a backup of one volume, or of a group. Manifests are written last, so a run that ends early leaves
/// no backup.
/// </summary>
internal sealed class BackupRun(BackupRepository repository, RepositoryLock held, Attendance attendance)
{
    /// <summary>How much work an interrupted first backup loses.</summary>
    public static readonly TimeSpan UsualCheckpointPause = TimeSpan.FromMinutes(1);

    // The newest backup nearly always serves. Each try reads a whole manifest.
    private const int MostParents = 3;

    private static readonly TimeSpan s_savingLimit = TimeSpan.FromSeconds(30);

    private readonly UnfinishedRuns _unfinished = new(repository);
    private bool _hasLeftovers;

    public TimeSpan CheckpointPause { get; init; } = UsualCheckpointPause;

    /// <summary>The runs of one command share it.</summary>
    public CheckTime CheckTime { get; init; } = new();

    /// <summary>Is told of an earlier backup that has turned out to be damaged.</summary>
    public Func<string, Task> OnDamaged { get; init; } = _ => Task.CompletedTask;

    /// <summary>Whether to read all data, although a mark tells what has changed.</summary>
    public bool ReadsAll { get; init; }

    /// <summary>Whether it trusts no object of the repository: it reads and stores all data anew.</summary>
    public bool Rewrites { get; init; }

    /// <summary>Whether the backups are to be protected from retention.</summary>
    public bool Protects { get; init; }

    /// <summary>Reads images of one moment into the repository.</summary>
    /// <param name="ended">Ends it; what is stored by then stays.</param>
    public async Task<IReadOnlyList<RunReport>> RunAsync(
        IReadOnlyList<BackupInput> inputs, CancellationToken ended)
    {
        await UpgradeAsync();
        await repository.MendCopiesAsync(Rewrites, attendance.Warn, ended);
        VolumeId[] volumes = [.. inputs.Select(input => input.Image.Mark.Volume)];
        _hasLeftovers = await _unfinished.BeginAsync(volumes, ended);
        ChunkIndex stock = await repository.StockAsync(ended);
        if (Rewrites)
        {
            stock.Objects.Clear();
        }

        // A snapshot's backup keeps its name, and so its protection, when it is made again.
        HashSet<string> spared = await repository.ProtectedAsync(ended);
        string[] group = inputs.Count == 1 ? [] : [.. inputs.Select(input => input.Source.Volume)];
        List<(Manifest Manifest, RunReport Report)> made = [];
        foreach ((IFrozenImage image, BackupSource source) in inputs)
        {
            int before = made.Count;
            using var transfer = new BackupTransfer(
                repository, held, stock, image, part => attendance.Progress((before + part) / inputs.Count));
            made.Add(await StoreAsync(transfer, source with { Group = group }, ended));
            if (made.Count < inputs.Count && made[^1] is (var whole, { Parent: null }))
            {
                await _unfinished.SaveCheckpointAsync(whole, ended);
            }
        }

        foreach ((Manifest manifest, _) in made.Where(_ => Protects))
        {
            await repository.ProtectAsync(manifest.Id, isProtected: true, ended);
            await repository.Store.FlushAsync(ended);
        }

        ended.ThrowIfCancellationRequested();
        await CommitAsync(made.Select(one => one.Manifest));
        await _unfinished.EndAsync(volumes, _hasLeftovers)
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return made.ConvertAll(
            one => one.Report with { IsProtected = Protects || spared.Contains(one.Manifest.Id) });
    }

    // The lock of a run is enough: it keeps the prunes of older programs away, and their runs do no harm.
    private async Task UpgradeAsync()
    {
        if (repository.Config.Format < CheckedText.NewestFormat)
        {
            await repository.UpgradeAsync();
            attendance.Warn(
                $"{repository.Address} has format {CheckedText.NewestFormat} now, which releases before " +
                "0.5 refuse. Its backups stay, and each volume's next one stores all its data again");
        }
    }

    private async Task<(Manifest, RunReport)> StoreAsync(
        BackupTransfer transfer, BackupSource source, CancellationToken ended)
    {
        long began = attendance.Time.GetTimestamp();
        IFrozenImage image = transfer.Image;
        (Increment? last, string? whyFull) = Rewrites ? default : await FindParentAsync(image, source, ended);
        var check = new PackCheck(repository, transfer, attendance, CheckTime);
        int damaged = last is null ? 0 : await check.RunAsync(last, source.TakenAt, ended);
        if (damaged > 0 || check.HasFoundLosses)
        {
            await OnDamaged(last!.Parent.Id);
            attendance.Warn(
                $"{last.Parent.Id} has damaged or missing packs, so older backups may have too. " +
                $"The new one does without them; to see which are whole: {repository.VerifyLine}");
        }

        Increment? since = ReadsAll ? null : last;
        whyFull = ReadsAll || Rewrites ? "that was asked for" : whyFull;
        IReadOnlyList<ByteRange> data = await image.DataAsync(ended);

        // Only a first backup has checkpoints, and a schedule's first one is often of an empty volume.
        if (whyFull is null && since!.IsNearlyAllOf(data))
        {
            (since, whyFull) = (await CheckpointOfAsync(image, ended), "nearly all data has changed");
        }

        var manifest = new Manifest(source, image.SizeBytes, image.BlockBytes, image.Mark, PackLayout.Empty);
        try
        {
            manifest = await StorePacksAsync(transfer, manifest, data, since, ended);
        }
        catch
        {
            // So that the next run finds them.
            using var limit = new CancellationTokenSource(s_savingLimit, attendance.Time);
            await repository.Store.FlushAsync(limit.Token)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        await repository.Store.FlushAsync(ended);
        ChunkName[] mended = [.. transfer.Stored.Where(transfer.Stock.IsDamaged)];
        await repository.ForEachAsync(
            mended, (name, _, token) => repository.NoteAsync(name, isDamaged: false, token), ended);
        return (manifest, new RunReport
        {
            Repository = repository.Address, Backup = manifest.Id, TakenAt = source.TakenAt,
            Parent = whyFull is null ? since!.Parent.Id : null, WhyFull = whyFull,
            SizeBytes = image.SizeBytes, DataBytes = manifest.Layout.DataBytes,
            ReadBytes = transfer.ReadBytes,
            StoredBytes = transfer.StoredBytes, StoredChunks = transfer.Stored.Count,
            MendedChunks = mended.Length, CheckedBytes = check.ReadBytes, DamagedPacks = damaged,
            IsProtected = false,
            Seconds = Math.Round(attendance.Time.GetElapsedTime(began).TotalSeconds, 3),
        });
    }

    private async Task<Manifest> StorePacksAsync(
        BackupTransfer transfer, Manifest head, IReadOnlyList<ByteRange> data, Increment? since,
        CancellationToken ended)
    {
        var checkpoints = new Checkpoints(
            _unfinished, head, since?.Parent.SizeBytes ?? 0, CheckpointPause, attendance.Time);
        IReadOnlyList<SectionEntry> sections = await new PackedWriter(repository, transfer, checkpoints)
            .StoreAsync(data, since, ended);

        // The section of a checkpoint has an index that no backup needs.
        _hasLeftovers |= checkpoints.HasSaved;
        return head with { Layout = new PackLayout(sections) };
    }

    private static async Task<Increment?> IncrementOfAsync(
        IFrozenImage image, Manifest? parent, CancellationToken ended) =>
        parent is { Layout: PackLayout layout } && parent.SizeBytes <= image.SizeBytes &&
        await image.ChangedAsync(parent.Mark, ended) is { } changed ? new(parent, layout, changed) : null;

    private async Task<(Increment? Since, string? WhyFull)> FindParentAsync(
        IFrozenImage image, BackupSource source, CancellationToken ended)
    {
        string? whyFull = null;
        await foreach (string name in ParentsAsync(image.Mark.Volume, source, ended))
        {
            (Manifest? parent, string? problem) = await repository.TryReadAsync(name, ended);
            if (await IncrementOfAsync(image, parent, ended) is { } since)
            {
                return (since, null);
            }

            if (problem is not null)
            {
                await OnDamaged(name);
                attendance.Warn($"backup {name} is not whole: {problem}");
            }

            whyFull ??= WhyUnusable(name, parent, problem, image);
        }

        Increment? known = await CheckpointOfAsync(image, ended);
        bool isBackup =
            known is not null && await repository.ReadHeadAsync(known.Parent.Id, ended) is not null;
        return (known, isBackup ? null : whyFull ?? "it is the first backup of this volume here");
    }

    // A checkpoint is an interrupted run, or the backup from which the volume was restored.
    private async Task<Increment?> CheckpointOfAsync(IFrozenImage image, CancellationToken ended) =>
        await IncrementOfAsync(image, await _unfinished.CheckpointOfAsync(image.Mark.Volume, ended), ended);

    private static string WhyUnusable(string name, Manifest? parent, string? problem, IFrozenImage image)
    {
        if (parent is null)
        {
            return $"{name} cannot be used: {problem ?? "it is gone"}";
        }

        if (parent.Mark.Volume != image.Mark.Volume)
        {
            return $"{name} is of another volume with this name";
        }

        return parent.Layout is PackLayout ? $"the volume cannot tell what has changed since {name}"
            : $"{name} has format {parent.Layout.Format}";
    }

    private async IAsyncEnumerable<string> ParentsAsync(
        VolumeId volume, BackupSource source, [EnumeratorCancellation] CancellationToken ended)
    {
        ILookup<bool, string> named = (await repository.BackupsAsync(ended))
            .ToLookup(name => BackupNames.VolumeOf(name) == source.Volume);

        // Later backups come last: they serve only if a clock was wrong.
        foreach (string name in named[true].Reverse()
            .OrderBy(name => BackupNames.TimeOf(name) > source.TakenAt).Take(MostParents))
        {
            yield return name;
        }

        // The volume may have been renamed since its last backup.
        foreach (string name in await repository.NewestOfAsync(volume, named[false], ended))
        {
            yield return name;
        }
    }

    // No signal ends this: a backup that exists is reported.
    private async Task CommitAsync(IEnumerable<Manifest> manifests)
    {
        await held.ConfirmAsync();
        foreach (Manifest manifest in manifests)
        {
            await repository.PutAsync(manifest, CancellationToken.None);
        }

        await repository.Store.FlushAsync(CancellationToken.None);

        // If this host slept just now, a prune may have come between; the backup is then not called good.
        held.Require();
    }
}
