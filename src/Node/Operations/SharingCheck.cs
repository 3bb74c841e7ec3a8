using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;

namespace Ublk.Node.Operations;

/// <summary>Lets a volume's host refuse a sharing that its present user would not survive.</summary>
internal static class SharingCheck
{
    private static readonly Rpc<VolumeName, Nothing> s_rpc =
        new("v1/volumes/check-sharing", SnapshotJson.Default.VolumeName, PeerJson.Default.Nothing);

    public static void Map(RpcRoutes routes, ClusterAccess cluster) => routes.Map(s_rpc, (volume, _) =>
        (cluster.Node.FindServed(volume.Name) as ServedVolume)?.Frontends.DangerOfSharing() is { } danger
            ? throw new CommandException(ExitCode.Busy, danger) : Task.FromResult(Nothing.Value));

    /// <exception cref="CommandException">The host refuses.</exception>
    public static async Task RequireSafeAsync(
        ClusterAccess cluster, ObservedCluster observed, VolumeRecord volume, CancellationToken ended)
    {
        // A host of release 0.5 does not know the question.
        uint host = volume.Attachment!.Node;
        if (volume.Sharing is null && observed.ReportOf(host)?.Level >= ClusterRules.Level)
        {
            _ = await cluster.AskAsync(host, s_rpc, new VolumeName(volume.Name, volume.Id), ended);
        }
    }
}
