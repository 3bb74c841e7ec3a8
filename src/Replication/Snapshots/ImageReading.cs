using System.Buffers;
using Ublk.Replication.Pacing;

namespace Ublk.Replication.Snapshots;

/// <summary>Reads much of an image without harming the volumes on its disk.</summary>
public static class ImageReading
{
    /// <summary>Takes up to 1 MiB, which are valid during the call.</summary>
    public delegate void Use(long offsetBytes, ReadOnlySpan<byte> bytes);

    /// <summary>Reads ranges one piece after another.</summary>
    public static async Task ReadEachAsync(
        this IFrozenImage image, IEnumerable<ByteRange> ranges, Use use, BackgroundPace pace,
        CancellationToken cancellationToken)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(IFrozenImage.MaxReadBytes);
        foreach (ByteRange piece in DataRanges.Pieces(ranges, IFrozenImage.MaxReadBytes))
        {
            Memory<byte> bytes = lent.Memory[..(int)piece.LengthBytes];
            await pace.RunAsync(
                async () =>
                {
                    await image.ReadAsync(piece.OffsetBytes, bytes, cancellationToken).ConfigureAwait(false);
                    use(piece.OffsetBytes, bytes.Span);
                },
                cancellationToken).ConfigureAwait(false);
        }
    }

    /// <summary>
    /// Checks that a full copy fits. It leaves out blocks of zeros, so in doubt the data is read.
    /// </summary>
    /// <exception cref="CopyTooLargeException">It does not fit.</exception>
    internal static Task RequireSpaceAsync(
        this IFrozenImage image, IReadOnlyList<ByteRange> data, long spaceBytes, BackgroundPace pace,
        CancellationToken cancellationToken)
    {
        long dataBytes = data.Sum(range => range.LengthBytes), neededBytes = 0;
        return image.ReadEachAsync(dataBytes > spaceBytes ? data : [], Count, pace, cancellationToken);

        void Count(long offsetBytes, ReadOnlySpan<byte> bytes)
        {
            neededBytes += DataRanges.Differences(bytes, []).Sum(run => run.IsZeros ? 0 : run.Length);
            if (neededBytes > spaceBytes)
            {
                throw new CopyTooLargeException(dataBytes);
            }
        }
    }
}
