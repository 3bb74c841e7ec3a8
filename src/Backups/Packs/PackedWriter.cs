using System.Buffers;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups.Packs;

/// <summary>Stores an image, section by section, so that its size does not cost memory.</summary>
internal sealed class PackedWriter(
    BackupRepository repository, BackupTransfer transfer, Checkpoints checkpoints)
{
    // A pack ends at a multiple of this in the volume, so equal data gives equal packs in every run.
    private const int PackSpanBytes = 16 << 20;
    private const int LeastPackBytes = 12 << 20;

    private readonly PackWriter _packs = new(transfer, repository.PacksInFlight);

    private long SizeBytes => transfer.Image.SizeBytes;

    /// <summary>Stores what has changed since a backup, and returns the sections of the new one.</summary>
    /// <param name="data">Where the image may hold data.</param>
    /// <param name="since">Null to store all data.</param>
    public async Task<IReadOnlyList<SectionEntry>> StoreAsync(
        IReadOnlyList<ByteRange> data, Increment? since, CancellationToken ended)
    {
        // Nobody lists what a volume has grown by as a change.
        IEnumerable<ByteRange> grown =
            DataRanges.Without(data, since is null ? [] : [new(0, since.Parent.SizeBytes)]);
        IReadOnlyList<ByteRange> changed = DataRanges.Union(since?.Changed ?? [], grown);
        transfer.ExpectedBytes = DataRanges.Common(changed, data).Sum(range => range.LengthBytes);
        ILookup<long, ByteRange> dataIn = RangeCuts.ByUnit(data, SectionIndex.SectionBytes);
        ILookup<long, ByteRange> changedIn = RangeCuts.ByUnit(changed, SectionIndex.SectionBytes);
        List<SectionEntry> sections = [];
        try
        {
            await foreach ((long number, SectionEntry? former, SectionIndex? index) in ReadAhead.SelectAsync(
                dataIn.Select(section => section.Key), BackupRepository.InFlight,
                (number, token) => ParentOfAsync(number, since, token), ended))
            {
                SectionIndex parent = index ?? SectionIndex.Empty;
                ByteRange[] stale = [.. (index is null ? dataIn : changedIn)[number]];
                List<SegmentPlan> plans = await PlanAsync(parent, dataIn[number], stale, ended);

                // Growth can lengthen a section's last MiB, and so its data.
                SectionEntry? section =
                    former is null ? null : former with { DataBytes = DataBytesOf(parent) };
                while (plans is not [])
                {
                    (parent, int done) = await StoreSomeAsync(parent, plans, ended);
                    section = await StoreIndexAsync(number, parent, ended);
                    if (checkpoints.IsDue(EndOf(plans[done - 1])))
                    {
                        await _packs.DrainAsync();
                        await checkpoints.SaveAsync(
                            EndOf(plans[done - 1]), section is null ? sections : [.. sections, section],
                            ended);
                    }

                    plans = plans[done..];
                }

                if (section is not null)
                {
                    sections.Add(section);
                }
            }
        }
        catch
        {
            await _packs.DrainAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }

        await _packs.DrainAsync();
        return sections;
    }

    private static long EndOf(SegmentPlan plan) => (plan.Number + 1) * SegmentIndex.SegmentBytes;

    private long DataBytesOf(SectionIndex section) =>
        section.Segments.SelectMany(segment => segment.Data(SizeBytes)).Sum(range => range.LengthBytes);

    // The index is null if it is lost.
    private async Task<(long, SectionEntry?, SectionIndex?)> ParentOfAsync(
        long number, Increment? since, CancellationToken ended)
    {
        if (since?.Layout.Find(number) is not { } entry)
        {
            return (number, null, SectionIndex.Empty);
        }

        SectionIndex? index = await UnlessLostAsync(
            entry.Index, () => repository.ReadSectionAsync(entry, since.Parent.SizeBytes, ended));
        return (number, index is null ? null : entry, index);
    }

    private async Task<T?> UnlessLostAsync<T>(Blob index, Func<Task<T>> read)
        where T : class
    {
        try
        {
            return transfer.Stock.Has(index.Holder) ? await read() : null;
        }
        catch (DamageException)
        {
            await transfer.DistrustAsync(index.Holder);
            return null;
        }
    }

    private async Task<List<SegmentPlan>> PlanAsync(
        SectionIndex parent, IEnumerable<ByteRange> data, ByteRange[] stale, CancellationToken ended)
    {
        SectionPlan NewPlan() => new(parent, data, stale, SizeBytes, transfer.Stock.Has);
        async Task<SegmentIndex?> FormerAsync(long segment, CancellationToken token) =>
            parent.Find(segment) is not { } entry ? SegmentIndex.Empty
            : await UnlessLostAsync(entry.Index, () => repository.ReadSegmentAsync(entry, SizeBytes, token));

        // If a pack of indexes turns out to be damaged, all segments that use it must do without it.
        List<SegmentPlan> plans = [];
        while (NewPlan() is var plan && plan.Touched.Count > plans.Count)
        {
            plans = await ReadAhead.SelectAsync(
                plan.Touched, repository.Store.InFlight,
                async (segment, token) => plan.Of(segment, await FormerAsync(segment, token)), ended)
                .ToListAsync(ended);
        }

        return plans;
    }

    // Stores segments until a checkpoint is due. Returns the section with them, and their number.
    private async Task<(SectionIndex, int)> StoreSomeAsync(
        SectionIndex parent, List<SegmentPlan> wanted, CancellationToken ended)
    {
        List<SegmentPlan> plans = [];
        IEnumerable<ByteRange[]> Blobs()
        {
            foreach (SegmentPlan plan in
                wanted.TakeWhile(_ => plans is [] || !checkpoints.IsDue(EndOf(plans[^1]))))
            {
                plans.Add(plan);
                foreach (ByteRange[] blob in plan.Blobs)
                {
                    yield return blob;
                }
            }
        }

        Dictionary<ChunkName, long> packBytes = parent.PackBytes.ToDictionary();
        ILookup<long, Extent> fresh = await StoreDataAsync(Blobs(), packBytes, ended);

        List<(long Number, ulong Mask, (ChunkName, long)[] Packs)> written = [];
        foreach ((long segment, SegmentIndex kept, _) in plans)
        {
            if (new SegmentIndex(kept.Extents.Concat(fresh[segment])) is { Extents.Count: > 0 } index)
            {
                _packs.Add(repository.EncodeIndex(index.ToText()));
                written.Add((segment, index.Mask, [.. index.LiveBytes.GroupBy(blob => blob.Key.Holder)
                    .Select(pack => (pack.Key, pack.Sum(blob => (long)blob.Value)))]));
            }
        }

        // Indexes have packs of their own, because they are outdated much sooner than data.
        IEnumerable<SegmentEntry> renewed = written.Zip(
            await _packs.PlaceAsync(ended),
            (one, blob) => new SegmentEntry(one.Number, blob, one.Mask, one.Packs));
        IEnumerable<SegmentEntry> untouched =
            parent.Segments.ExceptBy(plans.Select(plan => plan.Number), one => one.Number);
        return (new([.. untouched.Concat(renewed).OrderBy(one => one.Number)], packBytes), plans.Count);
    }

    // Null if the section has only zeros now.
    private async Task<SectionEntry?> StoreIndexAsync(
        long number, SectionIndex section, CancellationToken ended)
    {
        if (section.Segments.Count == 0)
        {
            return null;
        }

        _packs.Add(repository.EncodeIndex(section.ToText()));
        return new SectionEntry(number, DataBytesOf(section), (await _packs.PlaceAsync(ended))[0]);
    }

    // Returns the new extents of each segment, and adds the new packs to the others.
    private async Task<ILookup<long, Extent>> StoreDataAsync(
        IEnumerable<ByteRange[]> blobs, Dictionary<ChunkName, long> packBytes, CancellationToken ended)
    {
        List<List<ByteRange>> contents = [];
        await foreach ((List<ByteRange> ranges, NewBlob? blob) in ReadAhead.SelectAsync(
            blobs, BackupRepository.InFlight,
            (ranges, token) => Task.Run(() => ReadBlobAsync(ranges, token), token), ended))
        {
            if (blob is null)
            {
                continue;
            }

            if (_packs.OpenBytes >= LeastPackBytes &&
                ranges[0].OffsetBytes / PackSpanBytes != contents[^1][0].OffsetBytes / PackSpanBytes)
            {
                await _packs.ClosePackAsync(ended);
            }

            _packs.Add(blob);
            contents.Add(ranges);
        }

        List<Blob> placed = await _packs.PlaceAsync(ended);
        foreach (IGrouping<ChunkName, Blob> pack in placed.Distinct().GroupBy(blob => blob.Holder))
        {
            packBytes[pack.Key] = pack.Sum(blob => blob.PlainBytes);
        }

        return contents.Zip(placed, ExtentsOf).SelectMany(extents => extents)
            .ToLookup(extent => extent.OffsetBytes / SegmentIndex.SegmentBytes);
    }

    private static IEnumerable<Extent> ExtentsOf(List<ByteRange> ranges, Blob blob)
    {
        int from = 0;
        foreach ((long offset, long length) in ranges)
        {
            yield return new Extent(offset, (int)length, from, blob);
            from += (int)length;
        }
    }

    // Leaves out the ranges that hold only zeros; the blob is null if all do.
    private async Task<(List<ByteRange>, NewBlob?)> ReadBlobAsync(ByteRange[] ranges, CancellationToken ended)
    {
        using IMemoryOwner<byte> plain = MemoryPool<byte>.Shared.Rent(Manifest.ChunkBytes);
        List<ByteRange> kept = [];
        int length = 0;
        foreach (ByteRange range in ranges)
        {
            Memory<byte> part = plain.Memory.Slice(length, (int)range.LengthBytes);
            await transfer.ReadAsync(range.OffsetBytes, part, ended);
            if (part.Span.ContainsAnyExcept((byte)0))
            {
                kept.Add(range);
                length += part.Length;
            }
        }

        return (kept, length == 0 ? null : repository.EncodeData(plain.Memory.Span[..length]));
    }
}
