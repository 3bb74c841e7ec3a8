using System.Buffers;
using System.Runtime.CompilerServices;
using Ublk.Backups;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Snapshot;

/// <summary>Cuts the ranges of an image into reads, and what was read into data and zeros.</summary>
internal static class ImagePieces
{
    /// <summary>Pieces begin at multiples of this, so they are whole blocks of any volume.</summary>
    public const int PageBytes = 4096;

    private const int PieceBytes = IFrozenImage.MaxReadBytes;
    private const int ReadsInFlight = 4;

    // Fewer zeros between data cost less than another request or record.
    private const int GapBytes = 64 << 10;

    /// <summary>One read for each MiB that the ranges touch, from their first page to their last.</summary>
    /// <param name="sizeBytes">The image's size, where the last read ends at the latest.</param>
    public static IEnumerable<ByteRange> Of(IEnumerable<ByteRange> ranges, long sizeBytes)
    {
        (long start, long end) = (0, 0);
        foreach (ByteRange range in ranges)
        {
            long last = Math.Min(RoundUp(range.EndBytes, PageBytes), sizeBytes);
            for (long at = range.OffsetBytes / PageBytes * PageBytes; at < last; at = end)
            {
                bool isNew = end == 0 || at / PieceBytes != start / PieceBytes;
                if (isNew && end > 0)
                {
                    yield return new ByteRange(start, end - start);
                }

                (start, end) = (isNew ? at : start, Math.Min(last, RoundUp(at + 1, PieceBytes)));
            }
        }

        if (end > 0)
        {
            yield return new ByteRange(start, end - start);
        }
    }

    /// <summary>The parts of a piece that hold something; all other bytes are zeros.</summary>
    public static List<ByteRange> DataIn(ReadOnlySpan<byte> piece)
    {
        List<ByteRange> runs = [];
        for (int at = 0; at < piece.Length; at += PageBytes)
        {
            int end = Math.Min(at + PageBytes, piece.Length);
            if (piece[at..end].ContainsAnyExcept((byte)0))
            {
                long start = runs.Count > 0 && at - runs[^1].EndBytes < GapBytes ? runs[^1].EndBytes : at;
                ByteRange.Append(runs, new ByteRange(start, end - start));
            }
        }

        return runs;
    }

    /// <summary>Reads pieces ahead, and returns them in order. Each is valid until the next.</summary>
    public static async IAsyncEnumerable<(long OffsetBytes, ReadOnlyMemory<byte> Bytes)> ReadAsync(
        IFrozenImage image, IEnumerable<ByteRange> pieces,
        [EnumeratorCancellation] CancellationToken cancellationToken)
    {
        async Task<(ByteRange, byte[])> ReadAsync(ByteRange piece, CancellationToken ended)
        {
            byte[] buffer = ArrayPool<byte>.Shared.Rent(PieceBytes);
            await image.ReadAsync(piece.OffsetBytes, buffer.AsMemory(0, (int)piece.LengthBytes), ended);
            return (piece, buffer);
        }

        int inFlight = image is BackupImage backup ? backup.InFlight : ReadsInFlight;
        await foreach ((ByteRange piece, byte[] buffer) in
            ReadAhead.SelectAsync(pieces, inFlight, ReadAsync, cancellationToken))
        {
            yield return (piece.OffsetBytes, buffer.AsMemory(0, (int)piece.LengthBytes));
            ArrayPool<byte>.Shared.Return(buffer);
        }
    }

    /// <summary>How many bytes from an offset on are all inside the ranges, or all outside.</summary>
    /// <param name="offsetBytes">Below the size.</param>
    public static (long LengthBytes, bool IsInside) RunAt(
        IReadOnlyList<ByteRange> ranges, long offsetBytes, long sizeBytes)
    {
        int first = SortedLists.FirstWhere(ranges, range => range.EndBytes > offsetBytes);
        bool isInside = first < ranges.Count && ranges[first].OffsetBytes <= offsetBytes;
        long next = sizeBytes;
        if (first < ranges.Count)
        {
            next = isInside ? ranges[first].EndBytes : ranges[first].OffsetBytes;
        }

        return (Math.Min(next, sizeBytes) - offsetBytes, isInside);
    }

    public static long RoundUp(long bytes, int unit) => (bytes + unit - 1) / unit * unit;
}
