using Ublk.Backups.Packs;
using Ublk.Common;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>
/// Reads any part of a backup of either format. Each blob is checked against its name, and damage is noted
/// for the next run. Thread-safe.
/// </summary>
internal sealed class BackupReader(BackupRepository repository, Manifest manifest)
{
    // A restore reads two segments at a time, whose blobs are seldom more than 2.5 times their data.
    private const long BlobCacheBytes = 6L * SegmentIndex.SegmentBytes;

    private readonly LoadCache<long, SectionIndex> _sections = new(capacity: 8);
    private readonly LoadCache<long, SegmentIndex> _segments = new(capacity: 32);
    private readonly LoadCache<Blob, byte[]> _blobs = new(BlobCacheBytes);

    /// <summary>
    /// Is told of each range that cannot be read, which becomes zeros; if null, that fails.
    /// </summary>
    public Action<ByteRange>? OnLost { get; init; }

    /// <summary>The whole MiB that have data, or whose index is lost.</summary>
    public async Task<IReadOnlyList<ByteRange>> DataAsync(CancellationToken ended)
    {
        List<ByteRange> data = [];
        foreach (ChunkEntry chunk in manifest.Chunks)
        {
            ByteRange.Append(data, new ByteRange(chunk.OffsetBytes, manifest.LengthOf(chunk.Number)));
        }

        // The reads of a lost section fail, and so does a restore that has all other sections.
        await foreach ((SectionEntry entry, SectionIndex? section) in SectionsAsync(ended))
        {
            foreach (ByteRange range in section?.Segments.SelectMany(one => one.Data(manifest.SizeBytes)) ??
                [SectionIndex.RangeOf(entry.Number, manifest.SizeBytes)])
            {
                ByteRange.Append(data, range);
            }
        }

        return data;
    }

    /// <summary>The sections of format 2. An index is null if it is lost.</summary>
    public IAsyncEnumerable<(SectionEntry Entry, SectionIndex? Index)> SectionsAsync(
        CancellationToken ended) =>
        ReadAhead.SelectAsync(manifest.Sections ?? [], BackupRepository.InFlight, TryReadAsync, ended);

    /// <summary>The segments that use some packs or chunks, or whose section is lost.</summary>
    public async Task<List<long>> SegmentsOfAsync(Func<ChunkName, bool> isWanted, CancellationToken ended)
    {
        List<long> numbers =
        [
            .. manifest.Chunks.Where(chunk => isWanted(chunk.Name))
                .Select(chunk => chunk.OffsetBytes / SegmentIndex.SegmentBytes).Distinct(),
        ];
        await foreach ((SectionEntry entry, SectionIndex? section) in SectionsAsync(ended))
        {
            numbers.AddRange(section?.Segments
                .Where(one => isWanted(one.Index.Holder) || one.Packs.Any(use => isWanted(use.Pack)))
                .Select(one => one.Number) ??
                [entry.Number * SectionIndex.SectionBytes / SegmentIndex.SegmentBytes]);
        }

        return numbers;
    }

    /// <exception cref="DamageException">An index is missing or damaged.</exception>
    public Task<SegmentIndex> SegmentAsync(long number, CancellationToken ended) =>
        _segments.GetAsync(number, async () =>
        {
            if (manifest.Format == 1)
            {
                return ChunksOf(number);
            }

            long offsetBytes = number * SegmentIndex.SegmentBytes;
            return manifest.SectionAt(offsetBytes / SectionIndex.SectionBytes) is { } section &&
                (await SectionAsync(section, ended)).Find(number) is { } entry
                ? await NotingAsync(repository.ReadSegmentAsync(entry, manifest.SizeBytes, ended), ended)
                : SegmentIndex.Empty;
        });

    /// <exception cref="DamageException">Something that the range needs is missing or damaged.</exception>
    public async Task ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended)
    {
        buffer.Span.Clear();
        foreach (ByteRange part in BackupPlan.Cut(new(offsetBytes, buffer.Length), SegmentIndex.SegmentBytes))
        {
            SegmentIndex segment = SegmentIndex.Empty;
            try
            {
                segment = await SegmentAsync(part.OffsetBytes / SegmentIndex.SegmentBytes, ended);
            }
            catch (Exception failure) when (IsSkipped(failure))
            {
                OnLost!(part);
            }

            await Task.WhenAll(segment.Within(part).Select(extent => FillAsync(
                extent, segment.LiveBytes[extent.Blob],
                buffer.Slice((int)(extent.OffsetBytes - offsetBytes), extent.LengthBytes), ended)));
        }
    }

    private bool IsSkipped(Exception failure) =>
        OnLost is not null && failure is DamageException or (IOException and not IHasExitCode);

    private Task<SectionIndex> SectionAsync(SectionEntry entry, CancellationToken ended) =>
        _sections.GetAsync(
            entry.Number,
            () => NotingAsync(repository.ReadSectionAsync(entry, manifest.SizeBytes, ended), ended));

    private async Task<(SectionEntry, SectionIndex?)> TryReadAsync(
        SectionEntry entry, CancellationToken ended)
    {
        try
        {
            return (entry, await SectionAsync(entry, ended));
        }
        catch (DamageException)
        {
            return (entry, null);
        }
    }

    private SegmentIndex ChunksOf(long segment)
    {
        ByteRange range = SegmentIndex.RangeOf(segment, manifest.SizeBytes);
        int first = SortedLists.FirstWhere(manifest.Chunks, chunk => chunk.OffsetBytes >= range.OffsetBytes);
        return new SegmentIndex(
            from chunk in manifest.Chunks.Skip(first).TakeWhile(chunk => chunk.OffsetBytes < range.EndBytes)
            let length = manifest.LengthOf(chunk.Number)
            select new Extent(chunk.OffsetBytes, length, 0, Blob.OfChunk(chunk.Name, length)));
    }

    // A blob stays in memory only until all that its segment uses of it has been read.
    private async Task FillAsync(Extent extent, int liveBytes, Memory<byte> place, CancellationToken ended)
    {
        Blob blob = extent.Blob;
        try
        {
            if (extent.LengthBytes == blob.PlainBytes)
            {
                _ = await NotingAsync(repository.ReadDataAsync(blob, place, ended), ended);
                return;
            }

            byte[] plain = await _blobs.GetAsync(blob, async () =>
            {
                byte[] bytes = GC.AllocateUninitializedArray<byte>(blob.PlainBytes);
                _ = await NotingAsync(repository.ReadDataAsync(blob, bytes, ended), ended);
                return bytes;
            }, blob.PlainBytes, liveBytes);
            plain.AsMemory(extent.From, extent.LengthBytes).CopyTo(place);
            _blobs.Consume(blob, extent.LengthBytes);
        }
        catch (Exception failure) when (IsSkipped(failure))
        {
            place.Span.Clear();
            OnLost!(extent.Range);
        }
    }

    private async Task<T> NotingAsync<T>(Task<T> reading, CancellationToken ended)
    {
        try
        {
            return await reading;
        }
        catch (DamageException damage) when (damage is { IsPresent: true, Holder: { } holder })
        {
            // A read-only repository takes no note, and no run either.
            await repository.NoteAsync(holder, isDamaged: true, ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            await repository.Store.FlushAsync(ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }
}
