using System.Runtime.CompilerServices;
using Ublk.Common;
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

    /// <summary>The size of the chunks' new objects.</summary>
    public required long StoredBytes { get; init; }

    public required int StoredChunks { get; init; }

    /// <summary>Of these, the ones that had been found damaged.</summary>
    public required int MendedChunks { get; init; }

    public required double Seconds { get; init; }
}

/// <summary>
/// Stores one backup. Its manifest is written last, so a run that ends early leaves only chunks.
/// </summary>
internal sealed class BackupRun(BackupRepository repository, RepositoryLock held, Attendance attendance)
{
    // The newest backup nearly always serves. Each try reads a whole manifest.
    private const int MostParents = 3;

    private static readonly TimeSpan s_savingLimit = TimeSpan.FromSeconds(30);

    private readonly Lock _gate = new();
    private readonly HashSet<ChunkName> _stored = [];
    private readonly List<ChunkEntry> _chunks = [];
    private long _readBytes;
    private long _storedBytes;

    /// <summary>Whether it trusts no chunk of the repository: it reads and stores all data anew.</summary>
    public bool Rewrites { get; init; }

    /// <summary>Whether the backup is to be protected from retention.</summary>
    public bool Protects { get; init; }

    /// <inheritdoc cref="Manifest.Settings"/>
    public IReadOnlyList<string> Settings { get; init; } = [];

    /// <summary>Reads an image into the repository.</summary>
    /// <param name="readsAll">Whether to read all data, although a mark tells what has changed.</param>
    /// <param name="ended">Ends it; what is stored by then stays.</param>
    public async Task<RunReport> RunAsync(
        IFrozenImage image, BackupSource source, bool readsAll, CancellationToken ended)
    {
        long began = attendance.Time.GetTimestamp();
        ChunkIndex stock = await repository.StockAsync(ended);
        if (Rewrites)
        {
            stock.Objects.Clear();
        }

        IReadOnlyList<ByteRange> data = await image.DataAsync(ended);
        (BackupPlan plan, string? parent, string? whyFull) = readsAll || Rewrites
            ? (BackupPlan.Full(data), null, "that was asked for")
            : await PlanAsync(image, source, data, stock, ended);
        if (plan.Kept.Count + plan.Reads.Count > Manifest.MaxChunks)
        {
            throw new CommandException(
                ExitCode.Unsupported, $"volume {source.Volume} has more data than the " +
                $"{Sizes.Format((long)Manifest.MaxChunks * Manifest.ChunkBytes)} that a backup can hold");
        }

        _chunks.Capacity = plan.Reads.Count;
        await StoreAsync(image, plan, stock, ended);
        var manifest = new Manifest(source, image.SizeBytes, image.BlockBytes, image.Mark, plan.With(_chunks))
        {
            Settings = Settings,
        };
        ChunkName[] mended = [.. _stored.Where(stock.Damaged.Contains)];
        await repository.ForEachAsync(
            mended, (name, _, token) => repository.NoteAsync(name, isDamaged: false, token), ended);

        // A snapshot's backup keeps its name, and so its protection, when it is made again.
        bool isProtected = Protects || (await repository.ProtectedAsync(ended)).Contains(manifest.Id);
        if (Protects)
        {
            await repository.ProtectAsync(manifest.Id, isProtected: true, ended);
            await repository.Store.FlushAsync(ended);
        }

        ended.ThrowIfCancellationRequested();
        await CommitAsync(manifest);
        return new RunReport
        {
            Repository = repository.Address, Backup = manifest.Id, TakenAt = source.TakenAt, Parent = parent,
            WhyFull = whyFull, SizeBytes = image.SizeBytes, DataBytes = manifest.DataBytes,
            ReadBytes = _readBytes, StoredBytes = _storedBytes, StoredChunks = _stored.Count,
            MendedChunks = mended.Length, IsProtected = isProtected,
            Seconds = Math.Round(attendance.Time.GetElapsedTime(began).TotalSeconds, 3),
        };
    }

    private async Task<(BackupPlan Plan, string? Parent, string? WhyFull)> PlanAsync(
        IFrozenImage image, BackupSource source, IReadOnlyList<ByteRange> data, ChunkIndex stock,
        CancellationToken ended)
    {
        string? whyFull = null;
        await foreach (string name in ParentsAsync(image.Mark.Volume, source, ended))
        {
            (Manifest? parent, string? problem) = await repository.TryReadAsync(name, ended);
            if (parent is not null && parent.SizeBytes <= image.SizeBytes &&
                await image.ChangedAsync(parent.Mark, ended) is { } changed)
            {
                return (BackupPlan.Increment(image.SizeBytes, data, parent, changed, stock.Has), name, null);
            }

            whyFull ??= WhyUnusable(name, parent, problem, image);
        }

        return (BackupPlan.Full(data), null, whyFull ?? "it is the first backup of this volume here");
    }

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

        return $"the volume cannot tell what has changed since {name}";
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

    private async Task StoreAsync(
        IFrozenImage image, BackupPlan plan, ChunkIndex stock, CancellationToken ended)
    {
        double totalBytes = plan.Reads.Sum(part => part.LengthBytes);

        // A distant store has more chunks in flight than the volume's disk should get reads.
        using var reads = new SemaphoreSlim(BackupRepository.InFlight);
        try
        {
            await repository.ForEachAsync(plan.Reads, async (part, buffer, token) =>
            {
                held.Require();
                Memory<byte> plain = await ReadAsync(image, part, buffer, reads, token);
                await StoreAsync(BackupPlan.NumberOf(part), plain, stock, token);
                attendance.Progress(Interlocked.Add(ref _readBytes, part.LengthBytes) / totalBytes);
            }, ended);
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
    }

    // Returns the whole chunk in which the part lies.
    private static async Task<Memory<byte>> ReadAsync(
        IFrozenImage image, ByteRange part, Memory<byte> buffer, SemaphoreSlim reads, CancellationToken ended)
    {
        Memory<byte> plain = buffer[..Manifest.LengthOf(BackupPlan.NumberOf(part), image.SizeBytes)];
        if (part.LengthBytes < plain.Length)
        {
            plain.Span.Clear();
        }

        await reads.WaitAsync(ended);
        try
        {
            await image.ReadAsync(
                part.OffsetBytes,
                plain.Slice((int)(part.OffsetBytes % Manifest.ChunkBytes), (int)part.LengthBytes),
                ended);
            return plain;
        }
        finally
        {
            _ = reads.Release();
        }
    }

    private async Task StoreAsync(long number, Memory<byte> plain, ChunkIndex stock, CancellationToken ended)
    {
        if (!plain.Span.ContainsAnyExcept((byte)0))
        {
            return;
        }

        ChunkName name = repository.NameOf(plain.Span);
        lock (_gate)
        {
            _chunks.Add(new ChunkEntry(number, name));
            if (stock.Has(name) || !_stored.Add(name))
            {
                return;
            }
        }

        _ = Interlocked.Add(ref _storedBytes, await repository.PutChunkAsync(name, plain, ended));
    }

    // No signal ends this: a backup that exists is reported.
    private async Task CommitAsync(Manifest manifest)
    {
        held.Require();
        await repository.PutAsync(manifest, CancellationToken.None);
        await repository.Store.FlushAsync(CancellationToken.None);

        // If this host slept just now, a prune may have come between; the backup is then not called good.
        held.Require();
    }
}
