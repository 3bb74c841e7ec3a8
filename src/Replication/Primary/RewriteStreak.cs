using Ublk.Replication.Store;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// Decides whether comparing a replica's regions is worth it. A comparison reads a region twice, and saves
/// nothing if the host has rewritten region after region. Then most regions are pushed whole, and some are
/// still compared to detect the end of the streak.
/// </summary>
/// <param name="needed">How many compared regions in a row must have been rewritten.</param>
internal sealed class RewriteStreak(int needed)
{
    private const int ComparedOneIn = 16;
    private const int RewrittenBlocks = StoreFormat.RegionBytes / MessageLimits.CopyBlockBytes * 7 / 8;

    private int _length;
    private int _taken;

    /// <summary>Decides for the next region.</summary>
    /// <returns>Whether it is pushed without a comparison.</returns>
    public bool TakeUncompared() => _length >= needed && ++_taken % ComparedOneIn != 0;

    /// <summary>All of a region was compared.</summary>
    /// <param name="differingBlocks">The number of blocks that differed.</param>
    public void OnCompared(int differingBlocks) =>
        _length = differingBlocks >= RewrittenBlocks ? _length + 1 : 0;
}
