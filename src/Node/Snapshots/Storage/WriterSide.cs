using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Answers a coordinator's questions about the volumes that are attached to this node.</summary>
internal static class WriterSide
{
    public static void Map(
        RpcRoutes routes, NodeVolumes volumes, VolumeFreezes freezes, VolumeServices host)
    {
        IServedVolume Served(VolumeName volume) => volumes.Required(volume.Name, volume.Id);
        MapCuts(routes, Served, host.Metadata);
        routes.MapOrder(SnapshotRpcs.Sync, async volume =>
        {
            if ((await Served(volume).ReportAsync()).Device is { } device &&
                await FilesystemSync.RunAsync(device, host.Time) is { } problem)
            {
                host.Tell(volume.Name, EventKinds.SnapshotUnsynced,
                    $"a snapshot or backup of volume {volume.Name} may lack the newest files, because its " +
                    $"filesystem could not be synced: {problem}");
            }
        });
        routes.MapOrder(SnapshotRpcs.Freeze, async request =>
        {
            AttachmentReport report = await Served(request.Volume).ReportAsync();
            await freezes.FreezeAsync(request.Volume.Name, request.Id, report.Device, report.Nbd);
        });
        routes.Map(SnapshotRpcs.Thaw, (request, _) => freezes.ThawAsync(request.Volume.Name, request.Id));
    }

    public static void MapCuts(
        RpcRoutes routes, Func<VolumeName, IServedVolume> writerOf, IClusterMetadata metadata)
    {
        // In this order: the cut shows what the volume held at a moment between two rounds.
        async Task<bool> IsWholeAsync(IServedVolume served, StreamPoint cut, CancellationToken ended) =>
            (await metadata.ReadAsync(ended)).StandbyOf(served.Id) is { IsReceiving: false } &&
            await served.PositionAsync(holds: false) == cut;

        routes.Map(SnapshotRpcs.Position, (asked, _) => writerOf(asked.Volume).PositionAsync(asked.Holds));
        routes.Map(SnapshotRpcs.Release, (asked, _) => writerOf(asked.Volume).ReleaseAsync(asked.Point));
        routes.Map(SnapshotRpcs.Confirm, async (request, ended) =>
        {
            IServedVolume served = writerOf(request.Volume);
            await served.ConfirmAsync(request.Point, ended);

            // A rollback may have begun, and even ended, since the coordinator has looked.
            VolumeRecord? volume = metadata.State.VolumeWithId(served.Id);
            return (volume?.Role == SiteRole.Standby ? await IsWholeAsync(served, request.Point, ended)
                : volume?.MayBeCut(served.FilledBytes > 0) == true)
                ? Nothing.Value : throw new CommandException(
                    ExitCode.Busy, $"volume {served.Name} was being rolled back", "repeat the command");
        });
    }
}
