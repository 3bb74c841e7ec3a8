using System.Runtime.InteropServices;
using Ublk.Replication.Checksums;
using Ublk.Replication.Snapshots;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>Tells an image's holes from its lost data. It blocks.</summary>
internal static class HoleSearch
{
    private const int SumBytesPerRegion = StoreFormat.RegionBytes / BlockChecksum.BlockBytes * sizeof(uint);
    private const int SumBytesAtOnce = 64 << 10;

    /// <summary>The holes among some regions.</summary>
    public static RegionRuns Run(ReplicaFiles files, RegionRuns regions)
    {
        RegionRuns holes = files.Image.WhileOpen(
            image => HolesIn(image, regions, startBytes: 0, StoreFormat.RegionBytes));
        if (files.Checksums is { } checksums && !holes.IsEmpty)
        {
            holes = checksums.WhileOpen(file => WithoutDamage(file, holes));
        }

        // What a file lacks that was cut short would pass for holes.
        return files.Watch.LookAtPaths() is null ? holes : RegionRuns.None;
    }

    /// <summary>The parts of an image's holes whose grains have the stored checksums of data.</summary>
    /// <param name="holes">Ascending.</param>
    public static List<ByteRange> LostIn(FileHandle checksums, List<ByteRange> holes)
    {
        const int Grain = StoreFormat.GrainBytes, PerGrain = SumBytesPerRegion / StoreFormat.GrainsPerRegion;
        long start = ChecksumFile.OffsetOf(0);
        IEnumerable<ByteRange> places =
            from hole in holes
            let first = hole.OffsetBytes / Grain
            let end = (hole.EndBytes + Grain - 1) / Grain
            select new ByteRange(start + first * PerGrain, (end - first) * PerGrain);
        List<ByteRange> lost = [], stored = DataRanges.Stored(checksums, DataRanges.Union(places, []));
        byte[] sums = new byte[SumBytesAtOnce];
        foreach ((long offset, long length) in DataRanges.Pieces(stored, sums.Length))
        {
            bool isRead = checksums.ReadAt(sums.AsSpan(0, (int)length), offset) == length;
            for (int at = 0; at < length; at += PerGrain)
            {
                if (!isRead || NeedsData(sums.AsSpan(at, PerGrain)))
                {
                    ByteRange.Append(lost, new ByteRange((offset + at - start) / PerGrain * Grain, Grain));
                }
            }
        }

        return [.. DataRanges.Common(lost, holes)];
    }

    /// <summary>Whether the current checksums of the whole blocks in a range allow zeros.</summary>
    public static bool AllowZeros(
        FileHandle checksums, ChecksumCache cache, long offsetBytes, long lengthBytes)
    {
        const int Block = BlockChecksum.BlockBytes, PerPage = ChecksumCache.BlocksPerPage;
        Span<byte> stored = stackalloc byte[ChecksumFile.PageBytes];
        long data = -1, end = (offsetBytes + lengthBytes) / Block;
        for (long block = (offsetBytes + Block - 1) / Block; block < end; block += PerPage - block % PerPage)
        {
            int page = ChecksumCache.PageOf(block), frame = cache.Find(page), first = (int)(block % PerPage);
            long offset = ChecksumFile.OffsetOf(page);
            data = frame == ChecksumCache.None && data < offset ? checksums.NextData(offset) : data;
            if (frame == ChecksumCache.None && data >= offset + stored.Length)
            {
                continue;
            }

            bool isRead = frame != ChecksumCache.None || checksums.ReadAt(stored, offset) == stored.Length;
            ReadOnlySpan<uint> kept =
                frame == ChecksumCache.None
                    ? MemoryMarshal.Cast<byte, uint>(stored) : cache.ChecksumsIn(frame);
            if (!isRead || NeedsData(kept.Slice(first, (int)Math.Min(PerPage - first, end - block))))
            {
                return false;
            }
        }

        return true;
    }

    private static bool NeedsData(ReadOnlySpan<byte> sums) => NeedsData(MemoryMarshal.Cast<byte, uint>(sums));

    private static bool NeedsData(ReadOnlySpan<uint> sums) =>
        sums.ContainsAnyExcept(0u, BlockChecksum.Unknown);

    private static RegionRuns HolesIn(FileHandle file, RegionRuns regions, long startBytes, long regionBytes)
    {
        long data = -1;
        return regions.Where((region, _) =>
        {
            long offset = startBytes + region * regionBytes;
            data = data < offset ? file.NextData(offset) : data;
            return data >= offset + regionBytes;
        });
    }

    // A hole with the checksum of data is damage, which a copy must not turn into valid zeros.
    private static RegionRuns WithoutDamage(FileHandle checksums, RegionRuns holes)
    {
        RegionRuns unwritten = HolesIn(checksums, holes, ChecksumFile.OffsetOf(0), SumBytesPerRegion);
        byte[] sums = new byte[SumBytesAtOnce];
        long start = 0, end = 0;
        return holes.Where((region, _) => unwritten.Contains(region) || AllowsZeros(region));

        bool AllowsZeros(int region)
        {
            long offset = ChecksumFile.OffsetOf(0) + (long)region * SumBytesPerRegion;
            if (offset >= end)
            {
                (start, end) = (offset, offset + checksums.ReadAt(sums, offset));
            }

            return offset + SumBytesPerRegion <= end &&
                !NeedsData(sums.AsSpan((int)(offset - start), SumBytesPerRegion));
        }
    }
}
