using Ublk.Common;
using Ublk.Replication.Snapshots;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Volumes;

/// <summary>The daemon's own request to a volume that is being filled. On the loop's thread.</summary>
/// <param name="gone">Completes when the volume is lost.</param>
/// <param name="bytes">What is written or read; empty for other operations.</param>
internal sealed class OwnRequest(
    LocalWriter local, Task gone, BlockOperation operation, ByteRange range, Memory<byte> bytes)
    : IPayloadWaiter, IBlockCompletion
{
    private readonly TaskCompletionSource<BlockStatus> _ended =
        new(TaskCreationOptions.RunContinuationsAsynchronously);

    private readonly PayloadPool? _pool = local.Pool;
    private IoBuffer _memory;

    private Task<BlockStatus> Ended => _ended.Task;

    /// <summary>Submits it, and waits for its end or for the limit. Any thread.</summary>
    public async Task<BlockStatus> RunAsync(TimeSpan limit, TimeProvider time, CancellationToken ended)
    {
        await local.Loop.InvokeAsync(Start);
        await Task.WhenAny(Ended, gone).WaitAtMostAsync(limit, time, ended);
        if (!Ended.IsCompleted)
        {
            await local.Loop.InvokeAsync(Drop);
        }

        return await Ended;
    }

    public bool TryContinue()
    {
        if (Ended.IsCompleted || local.IsReleased)
        {
            _ = _ended.TrySetResult(BlockStatus.Gone);
            return true;
        }

        if (!bytes.IsEmpty && !_pool!.TryRent(bytes.Length, out _memory))
        {
            return false;
        }

        (operation == BlockOperation.Write ? bytes.Span : []).CopyTo(_memory.Span);
        local.Switch!.Submit(
            new BlockRequest(
                operation, BlockRequestFlags.None, range.OffsetBytes, (int)range.LengthBytes, _memory, 0),
            this);
        return true;
    }

    public void OnBlockCompleted(ulong token, BlockStatus status)
    {
        if (operation == BlockOperation.Read && !Ended.IsCompleted)
        {
            _memory.Span[..bytes.Length].CopyTo(bytes.Span);
        }

        if (!bytes.IsEmpty)
        {
            _pool!.Return(_memory);
        }

        _ = _ended.TrySetResult(status);
    }

    private void Start()
    {
        if (!TryContinue())
        {
            _pool!.Wait(this);
        }
    }

    // If it still waits for memory, it will not copy the caller's bytes.
    private void Drop() =>
        _ended.TrySetResult(gone.IsCompleted ? BlockStatus.Gone : BlockStatus.TimedOut);
}
