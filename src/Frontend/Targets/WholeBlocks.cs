using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Targets;

/// <summary>The rule for the size of an image.</summary>
public static class WholeBlocks
{
    /// <summary>Refuses an image that is empty or ends within a block. The advice cuts nothing off.</summary>
    /// <exception cref="BlockImageException">The size does not fit.</exception>
    public static void Require(BlockImage image, int blockBytes)
    {
        long size = image.SizeBytes;
        if (size > 0 && size % blockBytes == 0)
        {
            return;
        }

        string path = ShellWord.Quote(image.Path);
        string remedy = RemedyFor(image, path, size, blockBytes);
        throw new BlockImageException(BlockImageError.WrongSize,
            $"{image.Path} has {ByteSize.Exact(size)}, which is not a whole number of blocks of " +
            $"{blockBytes} bytes (at least one); {remedy}");
    }

    private static string RemedyFor(BlockImage image, string path, long size, int blockBytes)
    {
        if (image.IsBlockDevice)
        {
            return "extend the device, or give a smaller --block-size";
        }

        if (size == 0)
        {
            return $"give it a size, for example: truncate -s 1G {path}";
        }

        return $"fill its last block with zeros: truncate -s {(size / blockBytes + 1) * blockBytes} {path}";
    }
}
