using Ublk.Backups.Packs;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups.Chunks;

/// <summary>A MiB of an image.</summary>
/// <param name="Number">Its offset in MiB.</param>
internal readonly record struct ChunkEntry(long Number, ChunkName Name);

/// <summary>Format 1, which is only read: each MiB with data is an object of its own.</summary>
/// <param name="chunks">In ascending order.</param>
internal sealed class ChunkLayout(IReadOnlyList<ChunkEntry> chunks, long imageBytes) : IBackupLayout
{
    /// <summary>The most chunks of a backup; its manifest had to fit into one array.</summary>
    public const int MaxChunks = 16 << 20;

    private const int ChunksInSegment = SegmentIndex.SegmentBytes / Manifest.ChunkBytes;

    public IReadOnlyList<ChunkEntry> Chunks => chunks;

    public int Format => 1;

    public string ObjectsWord => "chunks";

    public long DataBytes => chunks.Sum(chunk => RangeOf(chunk).LengthBytes);

    public IAsyncEnumerable<SegmentOutline> OutlineAsync(IndexReader indexes, CancellationToken ended) =>
        chunks.Select(chunk => chunk.Number / ChunksInSegment).Distinct()
            .Select(number => new SegmentOutline(
                number, In(number).Select(RangeOf), In(number).Select(chunk => chunk.Name)))
            .ToAsyncEnumerable();

    public Task<SegmentIndex> SegmentAsync(long number, IndexReader indexes, CancellationToken ended) =>
        Task.FromResult(new SegmentIndex(
            from chunk in In(number)
            let range = RangeOf(chunk)
            let length = (int)range.LengthBytes
            select new Extent(range.OffsetBytes, length, 0, Blob.OfChunk(chunk.Name, length))));

    public IEnumerable<ObjectList> Needs(BackupRepository repository, long sizeBytes) =>
        [new(Index: null, _ => Task.FromResult(chunks.Select(chunk => chunk.Name)))];

    private ByteRange RangeOf(ChunkEntry chunk) =>
        new(chunk.Number * Manifest.ChunkBytes, Manifest.LengthOf(chunk.Number, imageBytes));

    private IEnumerable<ChunkEntry> In(long segment) => chunks
        .Skip(SortedLists.FirstWhere(chunks, chunk => chunk.Number / ChunksInSegment >= segment))
        .TakeWhile(chunk => chunk.Number / ChunksInSegment == segment);
}
