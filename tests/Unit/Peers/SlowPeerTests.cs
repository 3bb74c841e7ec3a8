using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon;
using Ublk.Node.Metadata;
using Ublk.Node.Peers;
using Ublk.Tests.Unit.Identity;
using Xunit;

namespace Ublk.Tests.Unit.Peers;

/// <summary>A node that answers late is not asked for further handshakes.</summary>
public sealed class SlowPeerTests
{
    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(1);

    // The peer accepts one connection only.
    [Fact]
    public async Task ARequestThatTimesOutLeavesItsConnectionToTheNext()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        RunningNode node = cluster.Nodes[0].Runtime;
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        int step = NodePorts.PortOf(NodePorts.Http($"127.0.0.1:{NodePorts.Default}")) - NodePorts.Default;
        string address = $"127.0.0.1:{NodePorts.PortOf(listener.LocalEndpoint) - step}";
        using var peers = new PeerClients(node.Credentials, node.Addresses);

        Task<ulong> first = peers.BarrierAsync(address, isRelayed: false, CancellationToken.None);
        using TcpClient accepted = await listener.AcceptTcpClientAsync().WaitAsync(s_limit);
        await using var tls = new SslStream(accepted.GetStream());
        await tls.AuthenticateAsServerAsync(new SslServerAuthenticationOptions
        {
            ServerCertificateContext = node.Credentials.Tls.Certificate(),
        });
        using var requests = new StreamReader(tls);
        await HearAsync(requests);
        Assert.Equal(
            MetadataError.OutcomeUnknown, (await Assert.ThrowsAsync<MetadataException>(() => first)).Error);
        await AnswerAsync(tls, revision: 1);

        Task<ulong> second = peers.BarrierAsync(address, isRelayed: false, CancellationToken.None);
        await HearAsync(requests);
        await AnswerAsync(tls, revision: 2);
        Assert.Equal(2ul, await second);
    }

    private static async Task HearAsync(StreamReader requests)
    {
        string? line = await requests.ReadLineAsync().WaitAsync(s_limit);
        Assert.StartsWith($"POST /{PeerRoutes.Barrier}", line, StringComparison.Ordinal);
        while (!string.IsNullOrEmpty(line))
        {
            line = await requests.ReadLineAsync();
        }
    }

    private static async Task AnswerAsync(SslStream tls, ulong revision)
    {
        string body = JsonSerializer.Serialize(new Revision(revision), PeerJson.Default.Revision);
        await tls.WriteAsync(
            Encoding.ASCII.GetBytes($"HTTP/1.1 200 OK\r\nContent-Length: {body.Length}\r\n\r\n{body}"));
    }
}
