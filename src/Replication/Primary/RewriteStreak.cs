using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Whether comparing a replica's regions is worth it. A comparison reads a region twice; where the host has
/// rewritten one region after the other, it saves nothing. Then most are pushed whole, and some are still
/// compared to see when that ends.
/// </summary>
/// <param name="needed">So many compared regions in a row must have been rewritten.</param>
internal sealed class RewriteStreak(int needed)
{
    private const int ComparedOneIn = 16;
    private const int RewrittenBlocks = StoreFormat.RegionBytes / MessageLimits.CopyBlockBytes * 7 / 8;

    private int _length;
    private int _taken;

    /// <summary>Takes up a region.</summary>
    /// <returns>Whether it is pushed without a comparison.</returns>
    public bool TakeUncompared() => _length >= needed && ++_taken % ComparedOneIn != 0;

    /// <summary>All of a region was compared.</summary>
    /// <param name="differingBlocks">So many of its blocks differed.</param>
    public void OnCompared(int differingBlocks) =>
        _length = differingBlocks >= RewrittenBlocks ? _length + 1 : 0;
}
