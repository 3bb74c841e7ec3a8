using System.Globalization;
using System.Text;
using Ublk.Replication.Snapshots;

namespace Ublk.Backups.Packs;

/// <summary>A segment that has data.</summary>
/// <param name="Index">Its <see cref="SegmentIndex"/>.</param>
/// <param name="Mask">See <see cref="SegmentIndex.Mask"/>.</param>
/// <param name="Packs">The packs with its data, and how many of their plain bytes it uses.</param>
internal sealed record SegmentEntry(
    long Number, Blob Index, ulong Mask, IReadOnlyList<(ChunkName Pack, long LiveBytes)> Packs)
{
    /// <summary>Each MiB that has data; the last of a volume may be short.</summary>
    public IEnumerable<ByteRange> Data(long sizeBytes) =>
        from bit in Enumerable.Range(0, SegmentIndex.SegmentBytes / Manifest.ChunkBytes)
        let chunk = (Number * (SegmentIndex.SegmentBytes / Manifest.ChunkBytes)) + bit
        where (Mask >> bit & 1) != 0
        select new ByteRange(chunk * Manifest.ChunkBytes, Manifest.LengthOf(chunk, sizeBytes));
}

/// <summary>
/// The segments of 16 GiB of a backup. It names all packs that they need, so that a list or a prune reads no
/// index of a segment.
/// </summary>
/// <param name="Segments">In ascending order.</param>
/// <param name="PackBytes">All plain bytes of each pack with data.</param>
internal sealed record SectionIndex(
    IReadOnlyList<SegmentEntry> Segments, IReadOnlyDictionary<ChunkName, long> PackBytes)
{
    public const long SectionBytes = 256L * SegmentIndex.SegmentBytes;

    public static SectionIndex Empty { get; } = new([], new Dictionary<ChunkName, long>());

    /// <summary>The packs with its data and with the indexes of its segments.</summary>
    public IEnumerable<ChunkName> Packs =>
        PackBytes.Keys.Union(Segments.Select(segment => segment.Index.Holder));

    /// <summary>The part of a volume that a section covers.</summary>
    public static ByteRange RangeOf(long number, long sizeBytes) =>
        new(number * SectionBytes, Math.Min(SectionBytes, sizeBytes - (number * SectionBytes)));

    /// <summary>Reads the text of <see cref="ToText"/>.</summary>
    /// <param name="section">See <see cref="RangeOf"/>.</param>
    /// <exception cref="DamageException">It is not valid.</exception>
    public static SectionIndex Parse(ReadOnlySpan<byte> text, ByteRange section)
    {
        List<ChunkName> packs = [];
        Dictionary<ChunkName, long> packBytes = [];
        List<SegmentEntry> segments = [];
        foreach (string[] words in IndexText.LinesOf(text))
        {
            if (words is ["pack", var name, var plain] && ChunkName.TryParse(name, out ChunkName pack) &&
                Blob.NumberOf(plain, int.MaxValue) is > 0 and var bytes && packBytes.TryAdd(pack, bytes))
            {
                packs.Add(pack);
                continue;
            }

            SegmentEntry segment = SegmentOf(words, packs, section) ?? throw IndexText.Bad(words);
            bool isInOrder = segments is [] || segments[^1].Number < segment.Number;
            segments.Add(isInOrder ? segment : throw IndexText.Bad(words));
        }

        return new SectionIndex(segments, packBytes);
    }

    /// <summary>Null for a segment without data.</summary>
    public SegmentEntry? Find(long number) => SortedLists.Find(Segments, one => one.Number, number);

    /// <summary>Leaves out the packs that no segment uses.</summary>
    public byte[] ToText()
    {
        var text = new StringBuilder();
        Dictionary<ChunkName, int> places = [];
        foreach ((ChunkName pack, _) in Segments.SelectMany(segment => segment.Packs))
        {
            if (places.TryAdd(pack, places.Count))
            {
                _ = text.Append(CultureInfo.InvariantCulture, $"pack {pack} {PackBytes[pack]}\n");
            }
        }

        foreach ((long number, Blob index, ulong mask, var packs) in Segments)
        {
            _ = text.Append(CultureInfo.InvariantCulture, $"segment {number} {mask:x16} {index} ")
                .AppendJoin(' ', packs.Select(use => $"{places[use.Pack]}:{use.LiveBytes}")).Append('\n');
        }

        return Encoding.ASCII.GetBytes(text.ToString());
    }

    private static SegmentEntry? SegmentOf(string[] words, List<ChunkName> packs, ByteRange section)
    {
        const int FirstUse = 3 + Blob.Words;
        if (words is not ["segment", _, _, ..] || words.Length <= FirstUse ||
            Blob.NumberOf(words[1], (section.EndBytes - 1) / SegmentIndex.SegmentBytes) is not { } number ||
            number < section.OffsetBytes / SegmentIndex.SegmentBytes ||
            !ulong.TryParse(words[2], NumberStyles.AllowHexSpecifier, null, out ulong mask) ||
            Blob.Parse(words.AsSpan(3, Blob.Words), Blob.MaxIndexBytes) is not { } index)
        {
            return null;
        }

        List<(ChunkName, long)> uses = [];
        foreach (string[] use in words.Skip(FirstUse).Select(word => word.Split(':')))
        {
            if (use.Length != 2 || Blob.NumberOf(use[0], packs.Count - 1) is not { } place ||
                Blob.NumberOf(use[1], SegmentIndex.SegmentBytes) is not { } liveBytes)
            {
                return null;
            }

            uses.Add((packs[(int)place], liveBytes));
        }

        var segment = new SegmentEntry(number, index, mask, uses);
        long lastChunk =
            (number * SegmentIndex.SegmentBytes) + ((long)ulong.Log2(mask) * Manifest.ChunkBytes);
        return mask != 0 && lastChunk < section.EndBytes ? segment : null;
    }
}
