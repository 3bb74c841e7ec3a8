using System.Globalization;
using System.Text;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups.Packs;

/// <summary>A range of a volume whose bytes lie together in a blob.</summary>
/// <param name="From">Where they begin in the blob's plain bytes.</param>
internal readonly record struct Extent(long OffsetBytes, int LengthBytes, int From, Blob Blob)
{
    public long EndBytes => OffsetBytes + LengthBytes;

    public ByteRange Range => new(OffsetBytes, LengthBytes);

    /// <summary>The part of it between two offsets of the volume, which must overlap it.</summary>
    public Extent Within(long start, long end)
    {
        long first = Math.Max(start, OffsetBytes);
        return new(first, (int)(Math.Min(end, EndBytes) - first), From + (int)(first - OffsetBytes), Blob);
    }
}

/// <summary>Where the data of 64 MiB of a backup is. All that it does not name is zeros.</summary>
internal sealed class SegmentIndex
{
    public const int SegmentBytes = 64 * Manifest.ChunkBytes;

    private const int SectorBytes = 512;

    private readonly Extent[] _extents;

    /// <param name="extents">In any order; they must not overlap.</param>
    public SegmentIndex(IEnumerable<Extent> extents)
    {
        _extents = [.. extents.OrderBy(extent => extent.OffsetBytes)];
        LiveBytes = _extents.AggregateBy(extent => extent.Blob, 0, (sum, extent) => sum + extent.LengthBytes)
            .ToDictionary();
    }

    public static SegmentIndex Empty { get; } = new([]);

    /// <summary>In ascending order.</summary>
    public IReadOnlyList<Extent> Extents => _extents;

    /// <summary>How much of each blob it uses.</summary>
    public IReadOnlyDictionary<Blob, int> LiveBytes { get; }

    /// <summary>A bit for each MiB that has data; the lowest is the first.</summary>
    public ulong Mask => _extents.Aggregate(0ul, (mask, extent) => mask | BitOf(extent.OffsetBytes));

    /// <summary>The part of a volume that a segment covers.</summary>
    public static ByteRange RangeOf(long number, long sizeBytes) =>
        new(number * SegmentBytes, Math.Min(SegmentBytes, sizeBytes - (number * SegmentBytes)));

    /// <summary>Reads the text of <see cref="ToText"/>.</summary>
    /// <param name="segment">See <see cref="RangeOf"/>.</param>
    /// <exception cref="DamageException">It is not valid.</exception>
    public static SegmentIndex Parse(ReadOnlySpan<byte> text, ByteRange segment)
    {
        List<Extent> extents = [];
        Blob? blob = null;
        foreach (string[] words in IndexText.LinesOf(text))
        {
            if (words is ["blob", ..])
            {
                blob = Blob.Parse(words.AsSpan(1), Manifest.ChunkBytes) ?? throw IndexText.Bad(words);
                continue;
            }

            long BytesOf(int word) =>
                SectorBytes * Blob.NumberOf(words[word], SegmentBytes / SectorBytes) ??
                    throw IndexText.Bad(words);
            (long at, long from, long length) =
                words.Length == 3 ? (BytesOf(0), BytesOf(1), BytesOf(2)) : throw IndexText.Bad(words);
            if (blob is null || length == 0 || from + length > blob.PlainBytes ||
                at + length > segment.LengthBytes || BitOf(at) != BitOf(at + length - 1))
            {
                throw IndexText.Bad(words);
            }

            extents.Add(new Extent(segment.OffsetBytes + at, (int)length, (int)from, blob));
        }

        var index = new SegmentIndex(extents);
        bool areApart = index._extents.Zip(index._extents.Skip(1))
            .All(two => two.First.EndBytes <= two.Second.OffsetBytes);
        return areApart ? index : throw new DamageException("its extents overlap");
    }

    /// <summary>The parts of its extents that lie in a range.</summary>
    public IEnumerable<Extent> Within(ByteRange range)
    {
        int first = SortedLists.FirstWhere(_extents, extent => extent.EndBytes > range.OffsetBytes);
        for (int at = first; at < _extents.Length && _extents[at].OffsetBytes < range.EndBytes; at++)
        {
            yield return _extents[at].Within(range.OffsetBytes, range.EndBytes);
        }
    }

    /// <summary>What is left of it outside some ascending ranges.</summary>
    public SegmentIndex Without(IEnumerable<ByteRange> ranges) =>
        new(DataRanges.Without(_extents.Select(extent => extent.Range), ranges).SelectMany(Within));

    public byte[] ToText()
    {
        var text = new StringBuilder();
        foreach (IGrouping<Blob, Extent> blob in _extents.GroupBy(extent => extent.Blob))
        {
            _ = text.Append(CultureInfo.InvariantCulture, $"blob {blob.Key}\n");
            foreach ((long offset, int length, int from, _) in blob)
            {
                _ = text.Append(CultureInfo.InvariantCulture,
                    $"{offset % SegmentBytes / SectorBytes} {from / SectorBytes} {length / SectorBytes}\n");
            }
        }

        return Encoding.ASCII.GetBytes(text.ToString());
    }

    private static ulong BitOf(long offsetBytes) =>
        1ul << (int)(offsetBytes % SegmentBytes / Manifest.ChunkBytes);
}
