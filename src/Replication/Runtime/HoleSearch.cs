using System.Runtime.InteropServices;
using Ublk.Replication.Replica;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring.Native;

namespace Ublk.Replication.Runtime;

/// <summary>Carries out <see cref="IReplicaEffects.FindHoles"/>. It blocks, so no loop may call it.</summary>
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
        // This comes first, because reserved space counts as data once the kernel has read ahead into it.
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
                !MemoryMarshal.Cast<byte, uint>(sums.AsSpan((int)(offset - start), SumBytesPerRegion))
                    .ContainsAnyExcept(0u, BlockChecksum.Unknown);
        }
    }
}
