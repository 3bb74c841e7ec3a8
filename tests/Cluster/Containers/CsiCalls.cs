using System.Buffers.Binary;
using System.Net;
using System.Net.Sockets;
using Google.Protobuf;
using Ublk.Cli.Csi;
using Ublk.ControlPlane.Client;
using Ublk.Csi.Protocol;
using Ublk.Csi.Provisioning;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Mode = Ublk.Csi.Protocol.VolumeCapability.Types.AccessMode.Types.Mode;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>The calls that Kubernetes makes to the driver.</summary>
internal static class CsiCalls
{
    public static VolumeCapability Files =>
        new() { Mount = new() { FsType = "ext4" }, AccessMode = new() { Mode = Mode.SingleNodeWriter } };

    public static VolumeCapability Blocks =>
        new() { Block = new(), AccessMode = new() { Mode = Mode.SingleNodeWriter } };

    /// <summary>Makes a volume as for a claim of 1 MiB.</summary>
    public static async Task ProvisionAsync(this TestNode node, string name, VolumeCapability use)
    {
        using AdminClient daemon = node.Client();
        _ = await new VolumeProvisioner(daemon, new ClassOptions().Read, TimeProvider.System).CreateAsync(
            new()
            {
                Name = name, CapacityRange = new() { RequiredBytes = AdminRequests.Mebibyte },
                VolumeCapabilities = { use }, Parameters = { ["replicas"] = "1" },
            },
            default);
    }

    /// <summary>Calls the Node service at a socket, and returns why it has refused; or null.</summary>
    public static async Task<string?> CallAsync(string socket, IMessage request)
    {
        using var http = new HttpClient(new SocketsHttpHandler
        {
            UseProxy = false,
            ConnectCallback = async (_, ended) =>
            {
                var link = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
                await link.ConnectAsync(new UnixDomainSocketEndPoint(socket), ended);
                return new NetworkStream(link, ownsSocket: true);
            },
        })
        {
            DefaultRequestVersion = HttpVersion.Version20, Timeout = Wait.Limit,
            DefaultVersionPolicy = HttpVersionPolicy.RequestVersionExact,
        };
        byte[] frame = [0, 0, 0, 0, 0, .. request.ToByteArray()];
        BinaryPrimitives.WriteInt32BigEndian(frame.AsSpan(1), request.CalculateSize());
        using var body = new ByteArrayContent(frame) { Headers = { ContentType = new("application/grpc") } };
        using HttpResponseMessage reply = await http.PostAsync(
            $"http://localhost/csi.v1.Node/{request.GetType().Name[..^"Request".Length]}", body);
        return Header("grpc-status") == "0" ? null : Uri.UnescapeDataString(Header("grpc-message"));

        string Header(string name) =>
            reply.Headers.Concat(reply.TrailingHeaders).Single(one => one.Key == name).Value.Single();
    }
}
