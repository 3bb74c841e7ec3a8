using Ublk.Uring;

namespace Ublk.Wire.Blocks;

/// <summary>A range of a target that is all data, or all hole.</summary>
/// <param name="LengthBytes">Length, a multiple of the logical block size above 0.</param>
/// <param name="IsHole">Nothing is stored there, and it reads as zeros.</param>
public readonly record struct BlockExtent(long LengthBytes, bool IsHole)
{
    /// <summary>What an image's filesystem has at an offset of the target that the image holds.</summary>
    /// <param name="image">The image.</param>
    /// <param name="target">Gives the size and the logical block.</param>
    /// <param name="offsetBytes">Below the size, a multiple of the logical block size.</param>
    public static BlockExtent In(BlockImage image, IBlockTarget target, long offsetBytes)
    {
        long size = target.SizeBytes, rest = size - offsetBytes;
        if (!image.TryFindData(offsetBytes, out long data))
        {
            return new BlockExtent(rest, IsHole: false);
        }

        // A block that is stored in part is data.
        long blockMask = target.Limits.LogicalBlockBytes - 1;
        long hole = Math.Min((data & ~blockMask) - offsetBytes, rest);
        if (hole > 0)
        {
            return new BlockExtent(hole, IsHole: true);
        }

        long end = image.TryFindHole(data, out long next) ? (next + blockMask) & ~blockMask : size;
        return new BlockExtent(Math.Clamp(end - offsetBytes, blockMask + 1, rest), IsHole: false);
    }
}

/// <summary>A target that knows which of its ranges hold nothing. Used on its loop.</summary>
public interface IBlockExtents
{
    /// <summary>
    /// What is at an offset, as of this moment: a write under way may change it. Answers from what the
    /// filesystem has in memory, mostly; it may have to read a block of its own.
    /// </summary>
    /// <param name="offsetBytes">Below the size, a multiple of the logical block size.</param>
    /// <returns>
    /// The extent from there on, not necessarily as long as it is. What is not known counts as data.
    /// </returns>
    BlockExtent ExtentAt(long offsetBytes);
}
