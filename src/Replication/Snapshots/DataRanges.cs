using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>Computes with ascending ranges of an image.</summary>
public static class DataRanges
{
    private const long Grain = StoreFormat.GrainBytes;

    /// <summary>Leaves out the grains that are holes in a file.</summary>
    internal static List<ByteRange> Stored(FileHandle file, IEnumerable<ByteRange> ranges)
    {
        List<ByteRange> stored = [];

        // Remembered between ranges, because finding the end of a long extent is not cheap.
        long data = 0, hole = 0;
        foreach (ByteRange range in ranges)
        {
            for (long at = range.OffsetBytes; at < range.EndBytes;)
            {
                if (at >= hole)
                {
                    data = file.NextData(at);
                    hole = data == long.MaxValue ? data : Math.Max(file.NextHole(data), data + 1);
                }

                at = Math.Max(at, data / Grain * Grain);
                long end = (Math.Min(hole, range.EndBytes) + Grain - 1) / Grain * Grain;
                end = Math.Min(end, range.EndBytes);
                if (at < end)
                {
                    ByteRange.Append(stored, new ByteRange(at, end - at));
                    at = end;
                }
            }
        }

        return stored;
    }

    /// <summary>The size of a file, without the units that are holes. Blocks.</summary>
    public static long RoomOf(string path, long unitBytes)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.Read);
        (long units, long counted) = (0, 0);
        foreach (ByteRange range in Stored(file, [new(0, new FileInfo(path).Length)]))
        {
            long end = (range.EndBytes + unitBytes - 1) / unitBytes;
            units += end - Math.Max(counted, range.OffsetBytes / unitBytes);
            counted = end;
        }

        return Math.Max(units * unitBytes, BlockImage.AllocatedBytesOf(path));
    }

    /// <summary>The parts in which a write to a file takes space: holes, and shared blocks. Blocks.</summary>
    public static List<ByteRange> Unowned(string path, IReadOnlyList<ByteRange> ranges)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.Read);
        IEnumerable<ByteRange> shared =
            FileExtents.Common(path, path).Select(run => new ByteRange(run.Start, run.End - run.Start));
        return [.. Without(ranges, Without(Stored(file, ranges), shared))];
    }

    /// <summary>
    /// Widens a read to the blocks of 4 KiB that checksums cover; a volume's may be smaller.
    /// </summary>
    public static ByteRange WholeBlocks(IFrozenImage image, long offsetBytes, int lengthBytes)
    {
        const int Block = BlockChecksum.BlockBytes;
        long start = offsetBytes / Block * Block;
        long end = Math.Min(image.SizeBytes, (offsetBytes + lengthBytes + Block - 1) / Block * Block);
        return new(start, end - start);
    }

    /// <summary>The grains that ascending extents cover. In an old image, most grains have several.</summary>
    internal static IEnumerable<ByteRange> WholeGrains(IEnumerable<(long Start, long End)> extents)
    {
        List<ByteRange> joined = [];
        foreach ((long start, long end) in extents)
        {
            ByteRange.Append(joined, new ByteRange(start, end - start));
        }

        return from range in joined
               let start = (range.OffsetBytes + Grain - 1) / Grain * Grain
               let end = range.EndBytes / Grain * Grain
               where end > start
               select new ByteRange(start, end - start);
    }

    /// <summary>Everything that is in either of two lists, ascending.</summary>
    public static List<ByteRange> Union(IEnumerable<ByteRange> one, IEnumerable<ByteRange> other)
    {
        List<ByteRange> both = [];
        foreach (ByteRange range in one.Concat(other).OrderBy(range => range.OffsetBytes))
        {
            ByteRange.Append(both, range);
        }

        return both;
    }

    /// <summary>What is in the first list, and not in the second.</summary>
    public static IEnumerable<ByteRange> Without(IEnumerable<ByteRange> ranges, IEnumerable<ByteRange> parts)
    {
        using IEnumerator<ByteRange> part = parts.GetEnumerator();
        bool hasPart = part.MoveNext();
        foreach (ByteRange range in ranges)
        {
            long at = range.OffsetBytes;
            for (; hasPart && part.Current.OffsetBytes < range.EndBytes; hasPart = part.MoveNext())
            {
                if (part.Current.OffsetBytes > at)
                {
                    yield return new ByteRange(at, part.Current.OffsetBytes - at);
                }

                at = Math.Max(at, part.Current.EndBytes);
                if (at > range.EndBytes)
                {
                    break;
                }
            }

            if (at < range.EndBytes)
            {
                yield return new ByteRange(at, range.EndBytes - at);
            }
        }
    }

    /// <summary>What is in both lists.</summary>
    public static IEnumerable<ByteRange> Common(IReadOnlyList<ByteRange> one, IEnumerable<ByteRange> other) =>
        Without(one, Without(one, other));

    /// <summary>The runs of 4 KiB blocks that must be written to turn some bytes into others.</summary>
    /// <param name="found">As long as the wanted bytes; empty if they are unknown.</param>
    public static List<(int Start, int Length, bool IsZeros)> Differences(
        ReadOnlySpan<byte> wanted, ReadOnlySpan<byte> found)
    {
        List<(int Start, int Length, bool IsZeros)> runs = [];
        for (int at = 0; at < wanted.Length; at += BlockChecksum.BlockBytes)
        {
            ReadOnlySpan<byte> block =
                wanted.Slice(at, Math.Min(BlockChecksum.BlockBytes, wanted.Length - at));
            if (found.IsEmpty || !found[at..].StartsWith(block))
            {
                bool isZeros = !block.ContainsAnyExcept((byte)0);
                if (runs is [.., var last] && last.Start + last.Length == at && last.IsZeros == isZeros)
                {
                    runs[^1] = last with { Length = last.Length + block.Length };
                }
                else
                {
                    runs.Add((at, block.Length, isZeros));
                }
            }
        }

        return runs;
    }

    /// <summary>Splits ranges into pieces of a limited length.</summary>
    public static IEnumerable<ByteRange> Pieces(IEnumerable<ByteRange> ranges, long maxBytes)
    {
        foreach (ByteRange range in ranges)
        {
            for (long at = range.OffsetBytes; at < range.EndBytes; at += maxBytes)
            {
                yield return new ByteRange(at, Math.Min(maxBytes, range.EndBytes - at));
            }
        }
    }

    /// <summary>Refuses a read that <see cref="IFrozenImage.ReadAsync"/> does not allow.</summary>
    internal static void CheckRead(IFrozenImage image, long offsetBytes, int lengthBytes)
    {
        if (offsetBytes < 0 || lengthBytes is <= 0 or > IFrozenImage.MaxReadBytes ||
            offsetBytes > image.SizeBytes - lengthBytes || offsetBytes % image.BlockBytes != 0 ||
            lengthBytes % image.BlockBytes != 0)
        {
            throw new SnapshotException(
                $"cannot read {lengthBytes} bytes at {offsetBytes} from a snapshot of {image.SizeBytes} " +
                $"bytes in blocks of {image.BlockBytes}");
        }
    }
}
