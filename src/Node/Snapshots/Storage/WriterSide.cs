using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>Answers a coordinator's questions about the volumes that are attached to this node.</summary>
internal static class WriterSide
{
    public static void Map(
        RpcRoutes routes, NodeVolumes volumes, VolumeFreezes freezes, IClusterMetadata metadata)
    {
        ServedVolume Served(VolumeName volume) => volumes.Required(volume.Name, volume.Id);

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
            return metadata.State.VolumeWithId(served.Id)?.MayBeCut(served.FilledBytes > 0) == true
                ? Nothing.Value : throw new CommandException(
                    ExitCode.Busy, $"volume {served.Name} was being rolled back; repeat the command");
        });
        routes.MapOrder(SnapshotRpcs.Freeze, async request =>
        {
            AttachmentReport report = await Served(request.Volume).ReportAsync();
            await freezes.FreezeAsync(request.Volume.Name, request.Id, report.Device, report.Nbd);
        });
        routes.Map(SnapshotRpcs.Thaw, (request, _) => freezes.ThawAsync(request.Volume.Name, request.Id));
    }
}
