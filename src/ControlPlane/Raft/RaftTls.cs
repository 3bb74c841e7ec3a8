using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;

namespace Ublk.ControlPlane.Raft;

/// <summary>
/// Mutual TLS 1.3 between voters. As elsewhere in the cluster, only <see cref="IPeerTrust"/> decides trust.
/// It is asked at each handshake, because sessions are never resumed.
/// </summary>
/// <param name="maySpeak">Which nodes may connect to the log; null for all trusted nodes.</param>
internal sealed class RaftTls(TlsOptions options, Func<NodeId, bool>? maySpeak)
{
    // By this ALPN name a program promises to stop at a command that it does not know.
    private static readonly SslApplicationProtocol s_strict = new("qublk-log/1");

    /// <summary>The handshake of an outgoing connection.</summary>
    /// <param name="expected">The node that must answer; null for any.</param>
    public async Task ConnectAsync(SslStream stream, NodeId? expected)
    {
        using var late = new CancellationTokenSource(options.HandshakeLimit);
        NodeId peer = default;
        await stream.AuthenticateAsClientAsync(
            TlsSides.SetUp(
                new SslClientAuthenticationOptions
                {
                    ClientCertificateContext = options.Certificate(), ApplicationProtocols = [s_strict],
                },
                (_, certificate, chain, _) => IsTrusted(certificate, chain, expected, out peer)),
            late.Token);
        RequireStrict(stream, peer);
    }

    /// <summary>The handshake of an incoming connection.</summary>
    public async Task AcceptAsync(SslStream stream)
    {
        using var late = new CancellationTokenSource(options.HandshakeLimit);
        NodeId peer = default;
        await stream.AuthenticateAsServerAsync(
            TlsSides.SetUp(
                new SslServerAuthenticationOptions
                {
                    ServerCertificateContext = options.Certificate(), ApplicationProtocols = [s_strict],
                },
                (_, certificate, chain, _) => IsTrusted(certificate, chain, expected: null, out peer)),
            late.Token);
        RequireStrict(stream, peer);
    }

    private static void RequireStrict(SslStream stream, NodeId peer)
    {
        if (stream.NegotiatedApplicationProtocol != s_strict)
        {
            throw new AuthenticationException($"the program of node {peer} is too old for this log");
        }
    }

    private bool IsTrusted(X509Certificate? certificate, X509Chain? chain, NodeId? expected, out NodeId node)
    {
        node = default;
        if (certificate is not X509Certificate2 shown)
        {
            return false;
        }

        PeerIdentity peer = options.Trust.Identify(shown, chain?.ChainPolicy.ExtraStore ?? []);
        node = peer.Node;
        return peer.Refusal is null && peer.Node == (expected ?? peer.Node) &&
            maySpeak?.Invoke(peer.Node) != false;
    }
}
