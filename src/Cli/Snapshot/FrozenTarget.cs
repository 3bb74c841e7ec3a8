using System.Buffers;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Blocks;

namespace Ublk.Cli.Snapshot;

/// <summary>A frozen image as a read-only target. Once a read has failed, every request does.</summary>
/// <param name="image">The image; the caller keeps ownership.</param>
/// <param name="data">Its ranges that may hold data.</param>
/// <param name="ending">Ends the reads in flight.</param>
internal sealed class FrozenTarget(
    IFrozenImage image, IReadOnlyList<ByteRange> data, Loop loop, CancellationToken ending)
    : IBlockTarget, IBlockExtents
{
    private readonly TaskCompletionSource<Exception> _lost =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    public BlockLimits Limits { get; } = new()
    {
        LogicalBlockBytes = image.BlockBytes, MaxRequests = 16, IsReadOnly = true,
    };

    public long SizeBytes => image.SizeBytes;

    /// <summary>Completes with the reason, after the first failed read has been answered.</summary>
    public Task<Exception> Lost => _lost.Task;

    public long RefreshSize() => SizeBytes;

    public BlockExtent ExtentAt(long offsetBytes)
    {
        (long length, bool isData) = ImagePieces.RunAt(data, offsetBytes, SizeBytes);
        return new BlockExtent(length, IsHole: !isData);
    }

    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        if (request.Operation == BlockOperation.Read && !Lost.IsCompleted)
        {
            // The image may block, or compute; neither belongs on the loop.
            BlockRequest read = request;
            Background.Start(
                "read of a snapshot", Task.Run(() => ReadAsync(read, completion), CancellationToken.None));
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

    private async Task ReadAsync(BlockRequest request, IBlockCompletion completion)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent((int)request.LengthBytes);
        Memory<byte> bytes = lent.Memory[..(int)request.LengthBytes];
        Exception? failure = null;
        try
        {
            await image.ReadAsync(request.OffsetBytes, bytes, ending);
        }
        catch (Exception any)
        {
            failure = any;
        }

        await loop.InvokeAsync(() =>
        {
            if (failure is null && !Lost.IsCompleted)
            {
                bytes.Span.CopyTo(request.Buffer.Span);
                completion.OnBlockCompleted(request.Token, BlockStatus.Ok);
                return;
            }

            completion.OnBlockCompleted(request.Token, BlockStatus.IoError);
            if (failure is not null && !ending.IsCancellationRequested)
            {
                _ = _lost.TrySetResult(failure);
            }
        });
    }
}
