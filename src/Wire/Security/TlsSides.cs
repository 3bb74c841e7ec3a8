using System.Net.Security;
using System.Security.Authentication;

namespace Ublk.Wire.Security;

/// <summary>
/// TLS settings for all connections between nodes, whichever library runs the handshake: TLS 1.3 with
/// certificates on both sides. Only our callback validates them, in every handshake, because sessions are
/// never resumed. The caller sets its own certificate.
/// </summary>
public static class TlsSides
{
    /// <summary>Configures the server side.</summary>
    /// <param name="side">The options.</param>
    /// <param name="isTrusted">Validates the peer's certificate; also called if there is none.</param>
    /// <returns>The same options.</returns>
    public static SslServerAuthenticationOptions SetUp(
        SslServerAuthenticationOptions side, RemoteCertificateValidationCallback isTrusted)
    {
        side.EnabledSslProtocols = SslProtocols.Tls13;
        side.ClientCertificateRequired = true;
        side.RemoteCertificateValidationCallback = isTrusted;
        side.CertificateChainPolicy = ChainPolicies.Nothing();
        side.AllowRenegotiation = false;
        side.AllowTlsResume = false;
        return side;
    }

    /// <summary>Configures the client side.</summary>
    /// <param name="side">The options.</param>
    /// <param name="isTrusted">Validates the peer's certificate.</param>
    /// <returns>The same options.</returns>
    public static SslClientAuthenticationOptions SetUp(
        SslClientAuthenticationOptions side, RemoteCertificateValidationCallback isTrusted)
    {
        side.EnabledSslProtocols = SslProtocols.Tls13;
        side.TargetHost = "";
        side.RemoteCertificateValidationCallback = isTrusted;
        side.CertificateChainPolicy = ChainPolicies.Nothing();
        side.AllowRenegotiation = false;
        side.AllowTlsResume = false;
        return side;
    }
}
