using System.Buffers;
using System.IO.Compression;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Standbys;

/// <summary>Answers the standbys of other clusters, each only about the volumes of its access.</summary>
internal sealed class SourceService(ClusterAccess cluster, SnapshotService snapshots)
{
    // The processors belong to the volumes' hosts. The window holds a whole reply.
    private const int Quality = 1, WindowBits = 20;

    private readonly TaskFactory _fewThreads = new(new ConcurrentExclusiveSchedulerPair(
        TaskScheduler.Default, Math.Max(1, Environment.ProcessorCount / 4)).ConcurrentScheduler);

    public void Map(AdminRoutes routes)
    {
        routes.Map(SourceApi.Sources, ListAsync);
        routes.Map(SourceApi.CutSources, async (call, request) => await snapshots.CutAsync(
            new SnapshotRequest
            {
                Volumes = [.. (await NamedAsync(call, request)).Select(volume => volume.Name)], Local = true,
            },
            call.Ended, isForRound: true));
        routes.Map(SourceApi.DemoteSources, DemoteAsync);
        routes.MapBytes(SourceApi.ReadDigests,
            (call, request) => _fewThreads.StartNew(() => DigestsAsync(call, request), call.Ended).Unwrap());
        routes.MapBytes(SourceApi.ReadBlocks,
            (call, request) => _fewThreads.StartNew(() => BlocksAsync(call, request), call.Ended).Unwrap());
    }

    private async Task<IReadOnlyList<SourceView>> ListAsync(AdminCall call)
    {
        ObservedCluster observed = await cluster.ObserveAsync(
            cluster.Metadata.State, cluster.Metadata.Leader, _ => true, QueryTimeout.Short, call.Ended,
            new ReportScope(""));
        return
        [
            .. (await AllowedAsync(call)).Select(volume => SourceView.Of(volume) with
            {
                IsEncrypted = DiskChoice.IsEncrypted(observed.Rooms, volume) ? true : null,
            }),
        ];
    }

    private async Task<VolumeRecord[]> AllowedAsync(AdminCall call) =>
    [
        .. (await cluster.Metadata.ReadAsync(call.Ended)).Volumes.Where(volume =>
            volume.Standing == VolumeStanding.Ready &&
            call.Scope?.Contains(volume.Id, StringComparer.Ordinal) != false),
    ];

    private async Task<VolumeRecord[]> NamedAsync(AdminCall call, SourceRequest request)
    {
        VolumeRecord[] allowed = await AllowedAsync(call);
        return [.. request.Ids.Select(id => Array.Find(allowed, volume => volume.Id == id) ??
            throw new CommandException(
                ExitCode.NotFound, $"volume {id} was deleted, or this access may not read it"))];
    }

    private async Task<IReadOnlyList<SourceView>> DemoteAsync(AdminCall call, SourceRequest request)
    {
        VolumeRecord[] volumes = await NamedAsync(call, request);
        var demote = new DemoteVolumes(request.Ids)
        {
            Successors = request.Successors ?? [.. volumes.Select(_ => StandbyRules.UnnamedSuccessor)],
        };
        _ = await cluster.ExecuteAsync(demote, call.Ended);
        foreach (VolumeRecord volume in volumes.Where(one => one.Role != SiteRole.Demoted))
        {
            cluster.Tell(volume.Name, EventKinds.VolumeDemoted, StandbyRules.Demoted(volume.Name));
        }

        return [.. volumes.Select(one => SourceView.Of(cluster.Metadata.State.VolumeWithId(one.Id) ?? one))];
    }

    private async Task DigestsAsync(AdminCall call, DigestsRequest request)
    {
        string reading = await snapshots.ReadingOfAsync(call);
        ByteRange[] ranges = BlocksRequest.RangesOf(request.Ranges, DigestsRequest.MaxBytes);
        await call.AnswerBytesAsync(PieceDigests.LengthOf(ranges, request.PieceBytes), async digests =>
        {
            await PieceDigests.ComputeAsync(
                (offset, buffer) => snapshots.ReadAsync(reading, offset, buffer, call.Ended), ranges,
                request.PieceBytes, digests);
            return digests.Length;
        });
    }

    private async Task BlocksAsync(AdminCall call, BlocksRequest request)
    {
        string reading = await snapshots.ReadingOfAsync(call);
        using IMemoryOwner<byte> plain = MemoryPool<byte>.Shared.Rent(BlocksRequest.MaxBytes);
        int length = 0;
        foreach (ByteRange range in BlocksRequest.RangesOf(request.Ranges, BlocksRequest.MaxBytes))
        {
            await snapshots.ReadAsync(
                reading, range.OffsetBytes, plain.Memory.Slice(length, (int)range.LengthBytes), call.Ended);
            length += (int)range.LengthBytes;
        }

        await call.AnswerBytesAsync(DistantCut.MostPackedOf(length), packed => Task.FromResult(
            BrotliEncoder.TryCompress(
                plain.Memory.Span[..length], packed.Span, out int written, Quality, WindowBits)
                ? written : throw new InvalidOperationException("Brotli has exceeded its own bound")));
    }
}
