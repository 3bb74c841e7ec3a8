using System.Buffers;
using System.Collections.Concurrent;
using System.Runtime.CompilerServices;
using Ublk.Backups.Packs;
using Ublk.Common;

namespace Ublk.Backups;

/// <summary>A backup, and whether it can be restored. Most is null if its manifest is damaged.</summary>
internal sealed record BackupState
{
    public required string Backup { get; init; }

    public required string Volume { get; init; }

    /// <summary>The ID that 'volume show' gives; it tells volumes of one name apart.</summary>
    public string? VolumeId { get; init; }

    /// <summary>The volume's claim in Kubernetes, as NAMESPACE/NAME; null for none.</summary>
    public string? Claim { get; init; }

    /// <summary>Whether the checks that were made found nothing.</summary>
    public bool IsWhole => Problem is null;

    public string? Problem { get; init; }

    /// <summary>Whether no retention deletes it.</summary>
    public bool IsProtected { get; init; }

    public DateTimeOffset? TakenAt { get; init; }

    public string? Snapshot { get; init; }

    /// <summary>crash, or frozen.</summary>
    public string? Consistency { get; init; }

    public long? SizeBytes { get; init; }

    /// <summary>The chunks that are not holes.</summary>
    public long? DataBytes { get; init; }

    public string? Mark { get; init; }

    /// <summary>The volumes that were backed up at the same moment, with this one; null for none.</summary>
    public IReadOnlyList<string>? Group { get; init; }

    /// <summary>Whether the backups of all those volumes exist; null without a group.</summary>
    public bool? IsGroupComplete { get; init; }

    public static BackupState Of(string name, Manifest? manifest, string? problem) => new()
    {
        Backup = name, Volume = BackupNames.VolumeOf(name), Problem = problem,
        TakenAt = BackupNames.TimeOf(name), VolumeId = manifest?.Mark.Volume.ToString(),
        Snapshot = manifest?.Source.Snapshot, Consistency = manifest?.Source.Consistency,
        SizeBytes = manifest?.SizeBytes, DataBytes = manifest?.Layout.DataBytes,
        Mark = manifest?.Mark.ToString(), Claim = ClaimLabels.ClaimOf(manifest?.Labels),
        Group = manifest?.Source.Group is [_, ..] group ? group : null,
    };
}

/// <summary>Finds out which backups are whole. A blob that several of them share is read once.</summary>
internal sealed class Verification(BackupRepository repository, Attendance attendance)
{
    // So many failures in a row mean that the store is away, which says nothing about its objects.
    private const int MostFailures = 32;

    // These stand in the place of a blob's offset in its pack.
    private const int WholeChunk = -1, AnyIndex = -2;

    private readonly ConcurrentDictionary<(ChunkName Holder, int OffsetBytes), string> _problems = new();
    private readonly HashSet<(ChunkName Holder, int OffsetBytes)> _read = [];
    private int _failures;

    /// <summary>The packs and chunks in which it has found damage.</summary>
    public IEnumerable<ChunkName> Damaged => _problems.Keys.Select(key => key.Holder).Distinct();

    /// <summary>Judges backups by their manifests and by the list of objects; needs no key.</summary>
    public async Task<IReadOnlyList<BackupState>> ListAsync(
        IReadOnlyList<string> names, CancellationToken ended)
    {
        var needs = new BackupNeeds(repository, await repository.StockAsync(ended));
        return await needs.JudgeAsync(names, ended)
            .Where(one => one.Manifest is not null || one.Problem is not null)
            .Select(one => BackupState.Of(one.Name, one.Manifest, one.Problem)).ToListAsync(ended);
    }

    /// <summary>Reads all data of some backups, and notes the damaged objects for the next run.</summary>
    public async Task<IReadOnlyList<BackupState>> ReadAsync(
        IReadOnlyList<string> names, CancellationToken ended)
    {
        HashSet<ChunkName> noted = await repository.DamagedAsync(ended);
        List<BackupState> states = [];
        foreach ((int place, string name) in names.Index())
        {
            (Manifest? manifest, string? problem) = await repository.TryReadAsync(name, ended);
            if (manifest is not null || problem is not null)
            {
                problem ??= await ReadAsync(
                    manifest!, _ => true, part => attendance.Progress((place + part) / names.Count), ended);
                states.Add(BackupState.Of(name, manifest, problem));
            }
        }

        await NoteAsync(noted, names, ended);
        return states;
    }

    /// <summary>Reads what a backup needs of some packs or chunks.</summary>
    /// <returns>What is wrong with that; null if nothing.</returns>
    public Task<string?> ReadAsync(
        Manifest manifest, Func<ChunkName, bool> isWanted, CancellationToken ended) =>
        ReadAsync(manifest, isWanted, _ => { }, ended);

    private async Task<string?> ReadAsync(
        Manifest manifest, Func<ChunkName, bool> isWanted, Action<double> progress, CancellationToken ended)
    {
        ConcurrentBag<(long OffsetBytes, string Problem)> bad = [];
        var limits = new ParallelOptions
        {
            MaxDegreeOfParallelism = repository.Store.InFlight, CancellationToken = ended,
        };
        IAsyncEnumerable<Extent> firsts = FirstExtentsAsync(manifest, isWanted, bad, progress, ended);
        await Parallel.ForEachAsync(firsts, limits, async (extent, token) =>
        {
            if (await ProblemOfAsync(extent.Blob, token) is { } problem)
            {
                bad.Add((extent.OffsetBytes, problem));
            }
        });
        if (bad.IsEmpty)
        {
            return null;
        }

        (long offset, string first) = bad.MinBy(one => one.OffsetBytes);
        return $"{bad.Count} of its parts cannot be restored, the first at {offset >> 20} MiB: {first}";
    }

    // One extent for each blob of each segment. The indexes that cannot be read are added to the bad.
    private async IAsyncEnumerable<Extent> FirstExtentsAsync(
        Manifest manifest, Func<ChunkName, bool> isWanted, ConcurrentBag<(long, string)> bad,
        Action<double> progress, [EnumeratorCancellation] CancellationToken ended)
    {
        var reader = new BackupReader(repository, manifest);
        List<long> numbers = await reader.SegmentsOfAsync(isWanted, ended);
        async Task<SegmentIndex> IndexOfAsync(long number, CancellationToken token)
        {
            try
            {
                return await reader.SegmentAsync(number, token);
            }
            catch (DamageException damage)
            {
                bad.Add((number * SegmentIndex.SegmentBytes, damage.Message));
                _problems[(damage.Holder!.Value, AnyIndex)] = damage.Message;
                return SegmentIndex.Empty;
            }
        }

        int done = 0;
        await foreach (SegmentIndex segment in
            ReadAhead.SelectAsync(numbers, BackupRepository.InFlight, IndexOfAsync, ended))
        {
            foreach (Extent extent in
                segment.Extents.DistinctBy(extent => extent.Blob).Where(one => isWanted(one.Blob.Holder)))
            {
                yield return extent;
            }

            progress((double)++done / numbers.Count);
        }
    }

    private async Task<string?> ProblemOfAsync(Blob blob, CancellationToken ended)
    {
        (ChunkName, int) key = (blob.Holder, blob.IsChunk ? WholeChunk : blob.OffsetBytes);
        lock (_read)
        {
            if (!_read.Add(key))
            {
                return _problems.GetValueOrDefault(key);
            }
        }

        using IMemoryOwner<byte> buffer = MemoryPool<byte>.Shared.Rent(blob.PlainBytes);
        try
        {
            _ = await repository.ReadDataAsync(blob, buffer.Memory[..blob.PlainBytes], ended);
            Volatile.Write(ref _failures, 0);
            return null;
        }
        catch (DamageException damage)
        {
            return _problems[key] = damage.Message;
        }
        catch (IOException failure) when (failure is not IHasExitCode)
        {
            if (Interlocked.Increment(ref _failures) >= MostFailures)
            {
                throw;
            }

            return _problems[key] = failure.Message;
        }
    }

    // A damaged object is not deleted: the fault may be this host's, or its bytes may be worth a rescue.
    private async Task NoteAsync(
        HashSet<ChunkName> noted, IReadOnlyList<string> names, CancellationToken ended)
    {
        HashSet<ChunkName> damaged = [.. Damaged];

        // Another backup may need another part of a pack, so only a verification of all clears its note.
        bool isAll = noted.Count > 0 &&
            !(await repository.BackupsAsync(ended)).Except(names, StringComparer.Ordinal).Any();
        ChunkName[] news =
        [
            .. damaged.Except(noted),
            .. noted.Except(damaged)
                .Where(name => _read.Contains((name, WholeChunk)) || (isAll && damaged.Count == 0)),
        ];
        if (news.Length == 0)
        {
            return;
        }

        try
        {
            await repository.ForEachAsync(
                news, (name, _, token) => repository.NoteAsync(name, damaged.Contains(name), token),
                ended);
            await repository.Store.FlushAsync(ended);
        }
        catch (IOException failure)
        {
            attendance.Remark(
                $"the result is not recorded, so later backups may build on the damage: {failure.Message}");
        }
    }
}
