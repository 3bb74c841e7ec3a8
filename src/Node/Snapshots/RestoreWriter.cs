using System.Runtime.CompilerServices;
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

/// <summary>Does the restores of the volumes that are attached to this node, when their jobs ask.</summary>
internal sealed class RestoreWriter(ClusterAccess cluster, TimeProvider time, CancellationToken ending)
{
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromMilliseconds(500);

    private readonly ConditionalWeakTable<ServedVolume, Attachment> _attachments = [];

    public void Map(RpcRoutes routes) => routes.Map(SnapshotRpcs.Restore, ContinueAsync);

    // The metadata is read in turn with the runs, so that a late request never begins a restore that has
    // ended, and two restores never write at once.
    private Task<double> ContinueAsync(VolumeName name, CancellationToken ended)
    {
        ServedVolume served = cluster.Node.Volumes.Required(name.Name, name.Id);
        Attachment own = _attachments.GetOrCreateValue(served);
        return own.Turns.RunAsync(async () =>
        {
            if (own.Run is null && served.IsServed &&
                (await cluster.Metadata.ReadAsync(ended))
                    .VolumeWithId(name.Id) is { Restore.Problem: null } volume)
            {
                own.Run = Task.Run(() => RunAsync(served, volume, own), ending);
            }

            Task run = own.Run ?? Task.Delay(s_answerLimit / 10, time, ended);
            await run.WaitAsync(s_answerLimit, time, ended)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (run.IsCompleted)
            {
                own.Run = null;
                await run;
            }

            return own.Restore?.Part ?? 0;
        });
    }

    private async Task RunAsync(ServedVolume served, VolumeRecord volume, Attachment own)
    {
        (string id, SnapshotKey source, _) = volume.Restore!;
        string? problem = null;
        try
        {
            await using var snapshot = new ReplicatedImage(cluster.Node.Rpcs, cluster.Node.Services, source);
            using var target = new Target(
                served, volume.BlockBytes,
                () => cluster.Metadata.State.VolumeWithId(volume.Id)?.Restore?.Id == id);
            own.Restore = new VolumeRestore(snapshot, target);
            await own.Restore.RunAsync(await RangesAsync(served, volume, own.Restore), ending);
        }
        catch (CommandException lost) when (lost.Code == ExitCode.BadImage)
        {
            problem = lost.Message;
        }

        _ = await cluster.ExecuteAsync(new EndRestore(id, problem), ending);
    }

    // A replica that was added after the snapshot cannot tell what has changed since, so all are asked.
    private async Task<IReadOnlyList<ByteRange>> RangesAsync(
        ServedVolume served, VolumeRecord volume, VolumeRestore restore)
    {
        IReadOnlyList<PlaceReport> places = (await served.ReportAsync()).Places;
        StreamPoint point = await served.Writer.PositionAsync(holds: false);
        Task<IReadOnlyList<ByteRange>>[] asked = [.. volume.Replicas
            .Where(
                replica => places.Any(one => one.Place == replica.Place && one.Stage == ReplicaStage.InSync))
            .Select(async replica =>
            {
                NodeRecord node = cluster.Metadata.State.Node(replica.Node)!;
                var request = new PeerCutRequest(
                    HexIds.NextText(), volume.Name, new(volume.Id, replica.Id), point);
                await using var present = new RemoteReading(
                    cluster.Node.Rpcs, node,
                    await cluster.Node.Rpcs.AskAsync(node, SnapshotRpcs.Cut, request, ending));
                return await restore.RangesAsync(present, ending);
            })];
        return asked.Length == 0 ? throw new CommandException(ExitCode.Busy, "no replica is in sync yet")
            : (await Requests.SurvivorsAsync(asked)).MinBy(ranges => ranges.Sum(range => range.LengthBytes))!;
    }

    private sealed class Attachment
    {
        public SerialQueue Turns { get; } = new();

        public Task? Run { get; set; }

        public VolumeRestore? Restore { get; set; }
    }

    // No request is given up while the attachment lasts: it might still be carried out after a later run's.
    private sealed class Target(ServedVolume served, int blockBytes, Func<bool> isWanted)
        : IRestoredVolume, IDisposable
    {
        // Far below what a volume takes at once.
        private readonly SemaphoreSlim _slots = new(64);

        public int BlockBytes => blockBytes;

        public async Task<bool> TryReadAsync(long offsetBytes, Memory<byte> buffer) =>
            await SubmitAsync(BlockOperation.Read, new(offsetBytes, buffer.Length), buffer) == BlockStatus.Ok;

        public Task WriteAsync(long offsetBytes, Memory<byte> bytes) =>
            RequireAsync(BlockOperation.Write, new(offsetBytes, bytes.Length), bytes);

        public Task ZeroAsync(long offsetBytes, int lengthBytes) =>
            RequireAsync(BlockOperation.WriteZeroes, new(offsetBytes, lengthBytes), default);

        public Task FlushAsync() => RequireAsync(BlockOperation.Flush, default, default);

        public void Dispose() => _slots.Dispose();

        private async Task RequireAsync(BlockOperation operation, ByteRange range, Memory<byte> bytes)
        {
            if (await SubmitAsync(operation, range, bytes) is not BlockStatus.Ok and var status)
            {
                throw new CommandException(ExitCode.Failure, served.Loss ??
                    $"a write has failed: {Errno.Describe(BlockStatusMap.ToErrno(status))}; " +
                    $"see 'qublk volume explain {served.Name}'");
            }
        }

        private async Task<BlockStatus> SubmitAsync(
            BlockOperation operation, ByteRange range, Memory<byte> bytes)
        {
            await _slots.WaitAsync(CancellationToken.None);
            try
            {
                return isWanted()
                    ? await served.SubmitAsync(
                        operation, range, bytes, Timeout.InfiniteTimeSpan, CancellationToken.None)
                    : throw new CommandException(
                        ExitCode.Busy, "another rollback has taken this one's place");
            }
            finally
            {
                _ = _slots.Release();
            }
        }
    }
}
