using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;
using Ublk.Uring.Native;
using Ublk.Wire.Blocks;

namespace Ublk.Node.Snapshots;

/// <summary>
/// An attachment without frontends, for the daemon's own writes. No request is given up while it lasts,
/// because that might still be carried out after a later run's.
/// </summary>
/// <param name="isWanted">Asked before each request.</param>
internal sealed class RestoredVolume(
    ClusterAccess cluster, IServedVolume served, VolumeRecord volume, Func<ClusterState, bool> isWanted)
    : IRestoredVolume, IDisposable
{
    // Far below what a volume takes at once.
    private readonly SemaphoreSlim _slots = new(64);

    public SpaceGrants Space { get; } = new(cluster, served, volume);

    public int BlockBytes => volume.BlockBytes;

    public async Task<bool> TryReadAsync(long offsetBytes, Memory<byte> buffer) =>
        await SubmitAsync(BlockOperation.Read, new(offsetBytes, buffer.Length), buffer) == BlockStatus.Ok;

    public Task WriteAsync(long offsetBytes, Memory<byte> bytes) => Space.WriteAsync(
        bytes.Length, () => RequireAsync(BlockOperation.Write, new(offsetBytes, bytes.Length), bytes));

    public Task ZeroAsync(long offsetBytes, int lengthBytes) =>
        RequireAsync(BlockOperation.WriteZeroes, new(offsetBytes, lengthBytes), default);

    public Task FlushAsync() => RequireAsync(BlockOperation.Flush, default, default);

    /// <summary>Cuts each replica that is in sync, and returns what those that answer say.</summary>
    public async Task<T[]> AskPresentAsync<T>(Func<IFrozenImage, Task<T>> ask, CancellationToken ended)
    {
        IReadOnlyList<PlaceReport> places = (await served.ReportAsync()).Places;
        StreamPoint point = await served.PositionAsync(holds: false);
        Task<T>[] asked = [.. volume.Replicas
            .Where(
                replica => places.Any(one => one.Place == replica.Place && one.Stage == ReplicaStage.InSync))
            .Select(async replica =>
            {
                await using RemoteReading present = await cluster.CutAsync(volume, replica, point, ended);
                return await ask(present);
            })];
        return asked.Length == 0 ? throw new CommandException(ExitCode.Busy, "no replica is in sync yet")
            : await Requests.SurvivorsAsync(asked);
    }

    public void Dispose() => _slots.Dispose();

    private async Task RequireAsync(BlockOperation operation, ByteRange range, Memory<byte> bytes)
    {
        if (await SubmitAsync(operation, range, bytes) is not BlockStatus.Ok and var status)
        {
            if (served.Loss is { } loss)
            {
                throw new CommandException(ExitCode.Failure, loss);
            }

            throw new CommandException(ExitCode.Failure,
                $"a write has failed: {Errno.Describe(BlockStatusMap.ToErrno(status))}",
                $"see 'qublk volume explain {served.Name}'");
        }
    }

    private async Task<BlockStatus> SubmitAsync(
        BlockOperation operation, ByteRange range, Memory<byte> bytes)
    {
        await _slots.WaitAsync(CancellationToken.None);
        try
        {
            return isWanted(cluster.Metadata.State)
                ? await served.SubmitAsync(
                    operation, range, bytes, Timeout.InfiniteTimeSpan, CancellationToken.None)
                : throw new CommandException(ExitCode.Busy, "other work has taken the volume over");
        }
        finally
        {
            _ = _slots.Release();
        }
    }
}
