using System.Net.Sockets;
using System.Runtime.InteropServices;
using System.Text.Json.Serialization;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;
using Ublk.Node.Volumes;
using Ublk.Uring.Native;

namespace Ublk.Node.Operations;

/// <summary>A replica's image, as its node sees it.</summary>
/// <param name="HoldsData">False if the filesystem reports it as one hole.</param>
/// <param name="FreeBytes">Free bytes on its disk.</param>
internal sealed record ImageUse(bool HoldsData, long FreeBytes);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase,
    RespectRequiredConstructorParameters = true)]
[JsonSerializable(typeof(ImageUse))]
internal sealed partial class ImageUseJson : JsonSerializerContext;

/// <summary>Finds out for a benchmark whether a volume's replicas hold data, and how far they are.</summary>
internal sealed class BenchSurveyor(ClusterAccess cluster, TimeProvider time)
{
    private const int RoundTrips = 15;

    // The option TCP_INFO, and the offset of tcpi_rtt in its struct. Source: linux/tcp.h.
    private const int TcpInfo = 11;
    private const int RoundTripAt = 68;

    private static readonly TimeSpan s_roundTripsLimit = TimeSpan.FromSeconds(4);

    private static readonly Rpc<ReplicaName, ImageUse> s_imageUse =
        new("v1/bench/image", PeerJson.Default.ReplicaName, ImageUseJson.Default.ImageUse);

    public void Map(AdminRoutes routes, RpcRoutes rpcs)
    {
        routes.Map(VolumeApi.SurveyVolume, call => SurveyAsync(call.Volume, call.Ended));
        routes.Map(VolumeApi.ReserveExport, async call =>
            new ExportReservation(await cluster.Running.Volumes.ReserveExportAsync(call.Volume)));
        rpcs.Map(s_imageUse, (name, ended) =>
            Task.Run(() => UseOf(cluster.Running.Services.Replicas.ImageOf(name)), ended));
    }

    public async Task<BenchSurvey> SurveyAsync(string name, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ReadAsync(cancellationToken);
        VolumeRecord volume = ClusterAccess.VolumeIn(observed.State, name);
        if (DrillVolume.Is(volume))
        {
            throw new CommandException(ExitCode.Busy, $"volume {name} belongs to a drill", "choose another");
        }

        SurveyedReplica[] replicas = await Task.WhenAll(volume.Replicas.Select(
            async replica => observed.State.Node(replica.Node) is { } node
                ? await SurveyAsync(node, new ReplicaName(volume.Id, replica.Id), cancellationToken)
                : new SurveyedReplica($"{replica.Node}") { Problem = "it was removed" }));
        RunningNode own = cluster.Running;
        string folder = own.Services.Replicas.DiskOf(
            new ReplicaName(volume.Id, VolumePlaces.LocalOf(volume, own.Services)?.Id ?? 0)).Folder;
        return new BenchSurvey(
            own.Identity.Name, Path.GetFullPath(folder),
            own.Services.Run.BenchSocketOf(name), observed.ViewOf(volume), replicas);
    }

    private static ImageUse UseOf(string image)
    {
        using FileHandle file = FileHandle.Open(image, FileAccess.Read);
        return new ImageUse(!file.IsHole(0, long.MaxValue), new DriveInfo(image).AvailableFreeSpace);
    }

    private async Task<SurveyedReplica> SurveyAsync(
        NodeRecord node, ReplicaName name, CancellationToken cancellationToken)
    {
        var replica = new SurveyedReplica(node.Name)
        {
            RoundTripUs = node.Id == cluster.Node.Identity.Node ? null
                : await RoundTripAsync(cluster.Node.Addresses.Of(node)),
        };
        try
        {
            ImageUse use = await cluster.Node.Rpcs.AskAsync(node, s_imageUse, name, cancellationToken);
            return replica with { HoldsData = use.HoldsData, FreeBytes = use.FreeBytes };
        }
        catch (CommandException failure)
        {
            return replica with { Problem = failure.Message };
        }
    }

    // The kernel's timing of TCP handshakes. Timing a question would add TLS, HTTP and two thread pools,
    // which take longer than a fast network, and would miss a separate network for replication.
    private async Task<double?> RoundTripAsync(NodeContact contact)
    {
        using var limit = new CancellationTokenSource(s_roundTripsLimit, time);
        var tripsUs = new List<uint>();
        byte[] info = new byte[RoundTripAt + sizeof(uint)];
        try
        {
            while (tripsUs.Count < RoundTrips)
            {
                using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
                await socket.ConnectAsync(
                    NodePorts.Http(contact.DataAddress ?? contact.Address), limit.Token);
                _ = socket.GetRawSocketOption((int)ProtocolType.Tcp, TcpInfo, info);
                tripsUs.Add(MemoryMarshal.Read<uint>(info.AsSpan(RoundTripAt)));
            }
        }
        catch (Exception failure) when (failure is SocketException or OperationCanceledException)
        {
            // A distant node is judged by the handshakes that ended in time.
        }

        return tripsUs.Count == 0 ? null : tripsUs.Order().ElementAt(tripsUs.Count / 2);
    }
}
