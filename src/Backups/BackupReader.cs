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

    private readonly IndexReader _indexes = new(repository, manifest.SizeBytes);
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

        // The reads of a lost section fail, and so does a restore that has all other sections.
        await foreach (ByteRange range in
            manifest.Layout.OutlineAsync(_indexes, ended).SelectMany(segment => segment.Data))
        {
            ByteRange.Append(data, range);
        }

        return data;
    }

    /// <summary>The segments that use some packs or chunks, or whose section is lost.</summary>
    public ValueTask<List<long>> SegmentsOfAsync(Func<ChunkName, bool> isWanted, CancellationToken ended) =>
        manifest.Layout.OutlineAsync(_indexes, ended)
            .Where(segment => segment.Objects?.Any(isWanted) != false)
            .Select(segment => segment.Number).ToListAsync(ended);

    /// <exception cref="DamageException">An index is missing or damaged.</exception>
    public Task<SegmentIndex> SegmentAsync(long number, CancellationToken ended) =>
        _segments.GetAsync(number, () => manifest.Layout.SegmentAsync(number, _indexes, ended));

    /// <exception cref="DamageException">Something that the range needs is missing or damaged.</exception>
    public async Task ReadAsync(long offsetBytes, Memory<byte> buffer, CancellationToken ended)
    {
        buffer.Span.Clear();
        foreach (ByteRange part in RangeCuts.Cut(new(offsetBytes, buffer.Length), SegmentIndex.SegmentBytes))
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

    // A blob stays in memory only until all that its segment uses of it has been read.
    private async Task FillAsync(Extent extent, int liveBytes, Memory<byte> place, CancellationToken ended)
    {
        Blob blob = extent.Blob;
        try
        {
            if (extent.LengthBytes == blob.PlainBytes)
            {
                _ = await repository.NotingAsync(repository.ReadDataAsync(blob, place, ended), ended);
                return;
            }

            byte[] plain = await _blobs.GetAsync(blob, async () =>
            {
                byte[] bytes = GC.AllocateUninitializedArray<byte>(blob.PlainBytes);
                _ = await repository.NotingAsync(repository.ReadDataAsync(blob, bytes, ended), ended);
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
}
