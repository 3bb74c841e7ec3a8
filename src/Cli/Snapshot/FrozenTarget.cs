using System.Buffers;
using Ublk.Cli.Mounts;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Blocks;

namespace Ublk.Cli.Snapshot;

/// <summary>
/// A frozen image as a target. Without an overlay it is read-only, and once a read has failed, every request
/// does, so that no copy of it passes for whole.
/// </summary>
/// <param name="image">The image; the caller keeps ownership.</param>
/// <param name="data">Its ranges that may hold data.</param>
/// <param name="overlay">Takes the writes; null for none.</param>
/// <param name="ending">Ends the reads in flight.</param>
internal sealed class FrozenTarget(
    IFrozenImage image, IReadOnlyList<ByteRange> data, ScratchOverlay? overlay, Loop loop,
    CancellationToken ending) : IBlockTarget, IBlockExtents
{
    private readonly TaskCompletionSource<Exception> _lost =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    public BlockLimits Limits { get; } = new()
    {
        LogicalBlockBytes = overlay is null ? image.BlockBytes : ScratchOverlay.SectorBytes,
        MaxRequests = 16, IsReadOnly = overlay is null,
    };

    public long SizeBytes => image.SizeBytes;

    /// <summary>Completes with the reason, after the first failed read has been answered.</summary>
    public Task<Exception> Lost => _lost.Task;

    public long RefreshSize() => SizeBytes;

    public BlockExtent ExtentAt(long offsetBytes)
    {
        (long length, bool isData) = ImagePieces.RunAt(data, offsetBytes, SizeBytes);
        return new BlockExtent(length, IsHole: !isData && overlay is null);
    }

    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        bool isWrite = request.Operation == BlockOperation.Write && overlay is not null;
        if (isWrite || (request.Operation == BlockOperation.Read && !Lost.IsCompleted))
        {
            // The image may block, or compute; neither belongs on the loop.
            BlockRequest copy = request;
            Background.Start(
                "request to a snapshot",
                Task.Run(() => ServeAsync(copy, completion), CancellationToken.None));
            return;
        }

        completion.OnBlockCompleted(request.Token, StatusWithoutReading(request.Operation));
    }

    private BlockStatus StatusWithoutReading(BlockOperation operation)
    {
        if (Lost.IsCompleted)
        {
            return BlockStatus.IoError;
        }

        return operation == BlockOperation.Flush ? BlockStatus.Ok : BlockStatus.ReadOnly;
    }

    public void Dispose()
    {
        // It owns nothing.
    }

    private async Task ServeAsync(BlockRequest request, IBlockCompletion completion)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent((int)request.LengthBytes);
        Memory<byte> bytes = lent.Memory[..(int)request.LengthBytes];
        Exception? failure = null;
        try
        {
            if (overlay is null)
            {
                await image.ReadAsync(request.OffsetBytes, bytes, ending);
            }
            else if (request.Operation == BlockOperation.Read)
            {
                await overlay.ReadAsync(request.OffsetBytes, bytes, ending);
            }
            else
            {
                overlay.Write(request.OffsetBytes, request.Buffer.Span[..bytes.Length]);
            }
        }
        catch (Exception any)
        {
            failure = any;
            overlay?.OnFailure(any);
        }

        await loop.InvokeAsync(() =>
        {
            if (failure is null && !Lost.IsCompleted)
            {
                if (request.Operation == BlockOperation.Read)
                {
                    bytes.Span.CopyTo(request.Buffer.Span);
                }

                completion.OnBlockCompleted(request.Token, BlockStatus.Ok);
                return;
            }

            completion.OnBlockCompleted(request.Token, BlockStatus.IoError);
            if (failure is not null && overlay is null && !ending.IsCancellationRequested)
            {
                _ = _lost.TrySetResult(failure);
            }
        });
    }
}
