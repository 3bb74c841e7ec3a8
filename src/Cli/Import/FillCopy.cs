using System.Buffers;
using Ublk.Cli.Snapshot;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Snapshots;

namespace Ublk.Cli.Import;

/// <summary>Copies an image to a volume that reads as zeros, so zeros are left out.</summary>
internal static class FillCopy
{
    private const int WritesInFlight = 8;

    /// <summary>Copies; when it ends, no write is in flight.</summary>
    /// <param name="fill">Its filling; at least as large as the image.</param>
    /// <param name="progress">Is told which part is done, 0 to 1.</param>
    public static async Task RunAsync(
        IFrozenImage image, AdminClient cluster, string volume, FillView fill, Action<double> progress,
        CancellationToken cancellationToken)
    {
        IEnumerable<ByteRange> pieces =
            ImagePieces.Of(await image.DataAsync(cancellationToken), image.SizeBytes);
        (long total, long done) = (pieces.Sum(piece => piece.LengthBytes), 0);
        using var ending = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        var writes = new Queue<Task>();
        try
        {
            await foreach ((long offset, ReadOnlyMemory<byte> bytes) in
                ImagePieces.ReadAsync(image, pieces, cancellationToken))
            {
                foreach ((long start, long length) in ImagePieces.DataIn(bytes.Span))
                {
                    if (writes.Count == WritesInFlight)
                    {
                        await writes.Dequeue();
                    }

                    writes.Enqueue(WriteAsync(offset + start, bytes.Slice((int)start, (int)length)));
                }

                done += bytes.Length;
                progress((double)done / total);
            }

            while (writes.TryDequeue(out Task? write))
            {
                await write;
            }
        }
        finally
        {
            await ending.CancelAsync();
            await Task.WhenAll(writes).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        // Copies the bytes before it returns. The image may end within a block of the volume.
        async Task WriteAsync(long offsetBytes, ReadOnlyMemory<byte> bytes)
        {
            int length = (int)ImagePieces.RoundUp(bytes.Length, fill.BlockBytes);
            using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(length);
            bytes.CopyTo(lent.Memory);
            lent.Memory.Span[bytes.Length..length].Clear();
            await cluster.FillAsync(volume, fill.Id, offsetBytes, lent.Memory[..length], ending.Token);
        }
    }
}
