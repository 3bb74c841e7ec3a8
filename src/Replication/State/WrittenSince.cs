using Ublk.Replication.Store;

namespace Ublk.Replication.State;

/// <summary>
/// Where a volume was written since some moment: for each region the first and the last block of 4 KiB. Two
/// bytes a region, so 2 MiB for 1 TiB, and only for the parts of the volume that were written to.
/// </summary>
internal sealed class WrittenSince
{
    private const int ChunkRegions = 4096;
    private const int BlockBytes = Wire.Messages.MessageLimits.CopyBlockBytes;
    private const ushort Nothing = 0xff; // An empty range: its last block is before its first.

    private ushort[]?[] _chunks = [];

    /// <summary>A range was written.</summary>
    /// <param name="offsetBytes">Start.</param>
    /// <param name="lengthBytes">Length, above 0.</param>
    public void Add(long offsetBytes, long lengthBytes)
    {
        (int firstRegion, int lastRegion) = StoreFormat.RegionsOf(offsetBytes, lengthBytes);
        for (int region = firstRegion; region <= lastRegion; region++)
        {
            long start = (long)region * StoreFormat.RegionBytes;
            long first = Math.Max(0, offsetBytes - start) / BlockBytes;
            long end = Math.Min(StoreFormat.RegionBytes, offsetBytes + lengthBytes - start);
            long last = (end - 1) / BlockBytes;
            ref ushort blocks = ref ChunkOf(region)[region % ChunkRegions];
            first = Math.Min(first, blocks & 0xff);
            last = Math.Max(last, blocks >> 8);
            blocks = (ushort)(first | last << 8);
        }
    }

    /// <summary>The part of a region that may have changed since that moment.</summary>
    /// <param name="region">The region.</param>
    /// <param name="range">The region's full range.</param>
    /// <returns>At least one block, because a comparison yields more than the block's content.</returns>
    public (long OffsetBytes, int LengthBytes) Within(
        int region, (long OffsetBytes, int LengthBytes) range)
    {
        ushort[]? chunk = region / ChunkRegions < _chunks.Length ? _chunks[region / ChunkRegions] : null;
        int blocks = chunk?[region % ChunkRegions] ?? Nothing;
        int first = blocks == Nothing ? 0 : blocks & 0xff, last = blocks >> 8;
        return (range.OffsetBytes + first * BlockBytes,
            Math.Min(range.LengthBytes, (last + 1) * BlockBytes) - first * BlockBytes);
    }

    private ushort[] ChunkOf(int region)
    {
        int number = region / ChunkRegions;
        if (number >= _chunks.Length)
        {
            Array.Resize(ref _chunks, Math.Max(2 * _chunks.Length, number + 1));
        }

        ref ushort[]? chunk = ref _chunks[number];
        if (chunk is null)
        {
            chunk = new ushort[ChunkRegions];
            Array.Fill(chunk, Nothing);
        }

        return chunk;
    }
}
