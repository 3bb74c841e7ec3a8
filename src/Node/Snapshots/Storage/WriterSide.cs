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
        RpcRoutes routes, NodeVolumes volumes, VolumeFreezes freezes, IClusterMetadata metadata)
    {
        ServedVolume Served(VolumeName volume) => volumes.Required(volume.Name, volume.Id);

        // In this order: the cut shows what the volume held at a moment between two rounds.
        async Task<bool> IsWholeAsync(ServedVolume served, StreamPoint cut, CancellationToken ended) =>
            (await metadata.ReadAsync(ended)).StandbyOf(served.Id) is { IsReceiving: false } &&
            await served.Writer.PositionAsync(holds: false) == cut;

        routes.Map(
            SnapshotRpcs.Position, (request, _) =>
                Served(request.Volume).Writer.PositionAsync(request.Holds));
        routes.Map(
            SnapshotRpcs.Release, (request, _) => Served(request.Volume).Writer.ReleaseAsync(request.Point));
        routes.Map(SnapshotRpcs.Confirm, async (request, ended) =>
        {
            ServedVolume served = Served(request.Volume);
            await served.Writer.ConfirmAsync(request.Point, ended);

            // A rollback may have begun, and even ended, since the coordinator has looked.
            VolumeRecord? volume = metadata.State.VolumeWithId(served.Id);
            return (volume?.Role == SiteRole.Standby ? await IsWholeAsync(served, request.Point, ended)
                : volume?.MayBeCut(served.FilledBytes > 0) == true)
                ? Nothing.Value : throw new CommandException(
                    ExitCode.Busy, $"volume {served.Name} was being rolled back", "repeat the command");
        });
        routes.MapOrder(SnapshotRpcs.Freeze, async request =>
        {
            AttachmentReport report = await Served(request.Volume).ReportAsync();
            await freezes.FreezeAsync(request.Volume.Name, request.Id, report.Device, report.Nbd);
        });
        routes.Map(SnapshotRpcs.Thaw, (request, _) => freezes.ThawAsync(request.Volume.Name, request.Id));
    }
}
