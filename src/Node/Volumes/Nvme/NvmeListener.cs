using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Frontend.Nvme;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Transport;

namespace Ublk.Node.Volumes.Nvme;

/// <summary>Accepts the connections of NVMe hosts, and leads each to its volume's loop.</summary>
internal sealed partial class NvmeListener(VolumeServices host, DiscoveryLog discovery)
{
    // A cluster has at most 1,000 nodes, and a controller ID is below 65,520.
    private const uint ControllersOfNode = 64;

    private static readonly TimeSpan s_readLimit = TimeSpan.FromSeconds(2);

    // Anybody may open these. Discovery has its own quota, because it may stay connected.
    private readonly ConnectionQuota _handshakes = new(most: 256, mostOfHost: 64);
    private readonly ConnectionQuota _discoveries = new(most: 128, mostOfHost: 8);
    private readonly Dictionary<Loop, RingTransport> _transports = [];
    private uint _controllers;

    /// <summary>Serves until it is cancelled, and then closes all connections.</summary>
    public async Task RunAsync(IPEndPoint? address, CancellationToken ending)
    {
        if (!host.Nvme.IsOn)
        {
            return;
        }

        Background.Start("record of NVMe machines", new NvmeMachineRecorder(host).RunAsync(ending), ending);
        Background.Start("search for silent NVMe nodes", discovery.RunAsync(ending), ending);
        RingTransportOptions options = NvmeServer.TransportOptions with
        {
            BufferGroup = VolumeFrontends.NbdBufferGroup + 1, MaxConnections = NodeLoop.MaxConnections,
        };
        foreach (Loop loop in host.Loops.All)
        {
            _transports[loop] = await loop.InvokeAsync(() => new RingTransport(loop, options));
        }

        var listeners = new RingConnectionListenerFactory(
            _transports[host.Loops.All.Last()],
            new() { MaxConnections = options.MaxConnections, SilenceLimit = TimeSpan.FromSeconds(30) });
        try
        {
            await using IConnectionListener listener = await listeners.BindAsync(address!, ending);
            while (await AcceptLoop.NextAsync($"NVMe port {address}", listener.AcceptAsync, host.Time, ending)
                is RingConnection socket)
            {
                Background.Start("connection of an NVMe host", ServeAsync(socket), CancellationToken.None);
            }
        }
        finally
        {
            await Task.WhenAll(_transports.Values.Select(transport => transport.StopAsync()));
        }
    }

    [LoggerMessage(130, LogLevel.Warning, "{Text}", EventName = "NvmeHostDisconnected")]
    private static partial void LogComplaint(ILogger log, string text);

    private static VolumeRecord? VolumeOf(ClusterState state, NvmeConnect connect) => state.Volumes
        .FirstOrDefault(volume => volume.Attachment?.Nvme == connect.Host &&
            NvmeProtocol.NameOf(Guid.Parse(volume.Id)) == connect.Subsystem);

    private async Task ServeAsync(RingConnection socket)
    {
        var client = new Client(((IPEndPoint)socket.RemoteEndPoint!).Address);
        try
        {
            if (!client.TryEnter(_handshakes))
            {
                await socket.DisposeAsync();
            }
            else if (await NvmeServer.ServeAsync(
                    socket, connect => AdmitAsync(client, connect), client.OnServed)
                is { } complaint)
            {
                LogComplaint(host.Log, complaint);
            }
        }
        catch (Exception failure) when (
            failure is IOException or SocketException or LoopFullException or ObjectDisposedException)
        {
            // The connection has broken on its way to its loop, or the daemon stops. The host tries again.
        }
        finally
        {
            client.Leave();
            if (client.Volume is { } volume)
            {
                host.Nvme.Release(volume);
            }
        }
    }

    // Old metadata could refuse a host for good, or shrink its disk. Only a writer with a quorum needs none.
    private async Task<NvmeAdmission?> AdmitAsync(Client client, NvmeConnect connect)
    {
        uint serial = Interlocked.Increment(ref _controllers) % ControllersOfNode;
        var admission = new NvmeAdmission(
            (ushort)((ClusterRules.SlotOf(host.Node.Value) * ControllersOfNode) + serial));
        if (connect.Subsystem == NvmeProtocol.DiscoveryName)
        {
            _ = await TryReadAsync();
            return client.TryEnter(_discoveries)
                ? admission with { List = await discovery.OpenAsync(connect.Host) } : null;
        }

        client.Volume = VolumeOf(host.Metadata.State, connect) is { } known ? host.Nvme.Hold(known) : null;
        if (client.Volume is not { } held ||
            (connect.Queue == 0 && !await held.Loop.InvokeAsync(() => held.Subsystem.IsServedHere)))
        {
            if (await TryReadAsync() is not { } state)
            {
                return null;
            }

            if (VolumeOf(state, connect) is not { } volume)
            {
                return admission;
            }

            client.Volume ??= host.Nvme.Hold(volume);
        }

        return admission with { Volume = (client.Volume.Subsystem, _transports[client.Volume.Loop]) };
    }

    // It waits for no election: if this daemon stopped meanwhile, the host would not notice for a minute.
    private async Task<ClusterState?> TryReadAsync() =>
        host.Nvme.HasLeader ? await host.TryReadAsync(s_readLimit, CancellationToken.None) : null;

    /// <summary>What one connection holds. One thread uses it at a time.</summary>
    private sealed class Client(IPAddress address)
    {
        private ConnectionQuota? _quota;

        public NvmeVolume? Volume { get; set; }

        public bool TryEnter(ConnectionQuota quota)
        {
            if (!quota.TryEnter(address))
            {
                return false;
            }

            Leave();
            _quota = quota;
            return true;
        }

        // A subsystem allows only two connections.
        public void OnServed()
        {
            if (Volume is not null)
            {
                Leave();
            }
        }

        public void Leave()
        {
            _quota?.Leave(address);
            _quota = null;
        }
    }
}
