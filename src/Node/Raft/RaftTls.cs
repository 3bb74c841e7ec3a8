using System.Net.Security;
using System.Security.Cryptography.X509Certificates;
using DotNext.Net.Security;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;

namespace Ublk.Node.Raft;

/// <summary>
/// TLS 1.3 between voters, both sides with certificates, trust as elsewhere in the cluster: by
/// <see cref="IPeerTrust"/> alone, asked at each handshake, for nothing is resumed.
/// </summary>
/// <param name="options">This side.</param>
/// <param name="maySpeak">Which nodes may speak to the log; null for all that are trusted.</param>
internal sealed class RaftTls(TlsOptions options, Func<NodeId, bool>? maySpeak)
{
    private SslStreamCertificateContext? _shown;

    /// <summary>For the library, which hands them to each new connection as they are then.</summary>
    public SslOptions Options { get; } = new();

    /// <summary>Takes the newest certificate; called again now and then, because it is renewed.</summary>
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
