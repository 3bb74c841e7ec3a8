using System.Globalization;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using System.Text.Json;
using System.Threading.Channels;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Peers;
using Ublk.Testing;
using Ublk.Tests.Unit.Identity;
using Xunit;

namespace Ublk.Tests.Unit.Peers;

/// <summary>What a node sends to a peer whose answers come late, or not at all.</summary>
[Trait("Kind", "Integration")]
public sealed class SlowPeerTests
{
    [Fact]
    public async Task ARequestThatTimesOutLeavesItsConnectionToTheNext()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        RunningNode node = cluster.Nodes[0].Runtime;
        using var peer = new ScriptedPeer(node);
        using var peers = new PeerClients(node.Credentials, node.Addresses);

        Task<ulong> first = peers.BarrierAsync(peer.Address, isRelayed: false, CancellationToken.None);
        Request request = await peer.NextAsync(PeerRoutes.Barrier);
        await AssertUnansweredAsync(first);
        await request.AnswerAsync(RevisionOf(1));

        Task<ulong> second = peers.BarrierAsync(peer.Address, isRelayed: false, CancellationToken.None);
        Request next = await peer.NextAsync(PeerRoutes.Barrier);
        await next.AnswerAsync(RevisionOf(2));
        Assert.Equal(2ul, await second);
        Assert.Same(request.Connection, next.Connection);
    }

    [Fact]
    public async Task ANodeThatGetsNoAnswersSendsTwoHeartbeatsHoweverManyConnectionsItHas()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        RunningNode node = cluster.Nodes[0].Runtime;
        using var peer = new ScriptedPeer(node);
        using var peers = new PeerClients(node.Credentials, node.Addresses);
        await OpenIdleConnectionsAsync(peers, peer, count: 5);
        Heartbeat beat = node.BeatOf([], isPausing: false);

        foreach (string path in (string[])[PeerRoutes.Heartbeat, PeerRoutes.Heartbeat, PeerRoutes.Authority])
        {
            await AssertUnansweredAsync(peers.TellAsync(peer.Address, beat));
            _ = await peer.NextAsync(path);
        }

        // On a busy host the answer may be too late for this heartbeat, but not for the next.
        Task told = peers.TellAsync(peer.Address, beat);
        await (await peer.NextAsync(PeerRoutes.Authority)).AnswerAsync("");
        await told.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        await AssertUnansweredAsync(peers.TellAsync(peer.Address, beat));
        _ = await peer.NextAsync(PeerRoutes.Heartbeat);
    }

    private static async Task OpenIdleConnectionsAsync(PeerClients peers, ScriptedPeer peer, int count)
    {
        List<(Task Asked, Request Request)> open = [];
        while (open.Count < count)
        {
            Task asked = peers.To(peer.Address).AskAsync(NodeRpcs.Report.Path, null, CancellationToken.None);
            open.Add((asked, await peer.NextAsync(NodeRpcs.Report.Path)));
        }

        foreach ((Task asked, Request request) in open)
        {
            await request.AnswerAsync("");
            await asked.WaitAsync(Wait.Limit);
        }
    }

    private static async Task AssertUnansweredAsync(Task asked) => Assert.Equal(
        MetadataError.OutcomeUnknown, (await Assert.ThrowsAsync<MetadataException>(() => asked)).Error);

    private static string RevisionOf(ulong revision) =>
        JsonSerializer.Serialize(new Revision(revision), PeerJson.Default.Revision);

    private sealed record Request(string Line, SslStream Connection)
    {
        public async Task AnswerAsync(string body) => await Connection.WriteAsync(
            Encoding.ASCII.GetBytes($"HTTP/1.1 200 OK\r\nContent-Length: {body.Length}\r\n\r\n{body}"));
    }

    // Presents the node's own certificate, and leaves each answer to the test.
    private sealed class ScriptedPeer : IDisposable
    {
        private const string LengthHeader = "Content-Length: ";

        private readonly TcpListener _listener = new(IPAddress.Loopback, 0);
        private readonly Channel<Request> _requests = Channel.CreateUnbounded<Request>();

        public ScriptedPeer(RunningNode node)
        {
            _listener.Start();
            int step =
                NodePorts.PortOf(NodePorts.Http($"127.0.0.1:{NodePorts.Default}")) - NodePorts.Default;
            Address = $"127.0.0.1:{NodePorts.PortOf(_listener.LocalEndpoint) - step}";
            _ = AcceptAsync(node.Credentials.Tls.Certificate());
        }

        public string Address { get; }

        public async Task<Request> NextAsync(string path)
        {
            Request request = await _requests.Reader.ReadAsync().AsTask().WaitAsync(Wait.Limit);
            string method = path is PeerRoutes.Barrier or PeerRoutes.Heartbeat ? "POST" : "GET";
            Assert.StartsWith($"{method} /{path} ", request.Line, StringComparison.Ordinal);
            return request;
        }

        public void Dispose() => _listener.Dispose();

        private async Task AcceptAsync(SslStreamCertificateContext certificate)
        {
            while (true)
            {
                _ = ListenAsync(await _listener.AcceptSocketAsync(), certificate);
            }
        }

        private async Task ListenAsync(Socket socket, SslStreamCertificateContext certificate)
        {
            await using var tls = new SslStream(new NetworkStream(socket, ownsSocket: true));
            await tls.AuthenticateAsServerAsync(
                new SslServerAuthenticationOptions { ServerCertificateContext = certificate });
            using var text = new StreamReader(tls, Encoding.ASCII);
            while (await text.ReadLineAsync() is { } line)
            {
                int length = 0;
                while (await text.ReadLineAsync() is { Length: > 0 } header)
                {
                    length = header.StartsWith(LengthHeader, StringComparison.Ordinal)
                        ? int.Parse(header[LengthHeader.Length..], CultureInfo.InvariantCulture) : length;
                }

                if (length != 0)
                {
                    _ = await text.ReadBlockAsync(new char[length]);
                }

                await _requests.Writer.WriteAsync(new Request(line, tls));
            }
        }
    }
}
