using Ublk.Replication.Snapshots;

namespace Ublk.Backups;

/// <summary>Divides ranges at the bounds of chunks, segments and sections.</summary>
internal static class RangeCuts
{
    /// <summary>Cuts a range at the multiples of a unit.</summary>
    public static IEnumerable<ByteRange> Cut(ByteRange range, long unitBytes)
    {
        for (long start = range.OffsetBytes, end; start < range.EndBytes; start = end)
        {
            end = Math.Min(range.EndBytes, ((start / unitBytes) + 1) * unitBytes);
            yield return new ByteRange(start, end - start);
        }
    }

    /// <summary>Cuts ascending ranges at the multiples of a unit, and numbers the parts by it.</summary>
    public static ILookup<long, ByteRange> ByUnit(IEnumerable<ByteRange> ranges, long unitBytes) =>
        ranges.SelectMany(range => Cut(range, unitBytes)).ToLookup(part => part.OffsetBytes / unitBytes);
}
