using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using DotNext.Net.Security;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Raft;

/// <summary>
/// Mutual TLS 1.3 between voters. As elsewhere in the cluster, only <see cref="IPeerTrust"/> decides trust.
/// It is asked at each handshake, because sessions are never resumed.
/// </summary>
/// <param name="options">This node's certificate and trust.</param>
/// <param name="maySpeak">Which nodes may connect to the log; null for all trusted nodes.</param>
internal sealed class RaftTls(TlsOptions options, Func<NodeId, bool>? maySpeak)
{
    private SslStreamCertificateContext? _shown;

    /// <summary>The options that the library reads for each new connection.</summary>
    public SslOptions Options { get; } = new();

    /// <summary>Picks up a renewed certificate; called periodically.</summary>
    public void Refresh()
    {
        SslStreamCertificateContext certificate = options.Certificate();
        if (ReferenceEquals(certificate, _shown))
        {
            return;
        }

        _shown = certificate;
        Options.ServerOptions.ServerCertificateContext = certificate;
        Options.ClientOptions.ClientCertificateContext = certificate;
    }

    /// <summary>Sets both sides up.</summary>
    public RaftTls Prepared()
    {
        _ = TlsSides.SetUp(Options.ServerOptions, IsTrusted);
        _ = TlsSides.SetUp(Options.ClientOptions, IsTrusted);
        Refresh();
        return this;
    }

    private bool IsTrusted(
        object sender, X509Certificate? certificate, X509Chain? chain, SslPolicyErrors errors)
    {
        if (certificate is not X509Certificate2 shown)
        {
            return false;
        }

        PeerIdentity peer = options.Trust.Identify(shown, chain?.ChainPolicy.ExtraStore ?? []);
        return peer.Refusal is null && maySpeak?.Invoke(peer.Node) != false;
    }
}
