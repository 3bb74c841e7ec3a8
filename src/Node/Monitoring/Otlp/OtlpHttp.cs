using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;

namespace Ublk.Node.Monitoring.Otlp;

/// <summary>Makes the HTTP client for a collector.</summary>
internal static class OtlpHttp
{
    private const int MaxReplyBytes = 1 << 20;

    /// <exception cref="CommandException">A file of a certificate or key is unusable.</exception>
    public static HttpClient ClientOf(OtlpTarget target) => new(new SocketsHttpHandler
    {
        SslOptions = target.Endpoint.Scheme == Uri.UriSchemeHttps ? TlsOf(target) : new(),
        ConnectTimeout = target.Timeout,
        PooledConnectionLifetime = TimeSpan.FromMinutes(10), // Follows a name to its new address.
        AllowAutoRedirect = false,
        ActivityHeadersPropagator = null,
        UseCookies = false,
        UseProxy = !target.Endpoint.IsLoopback,
    })
    {
        Timeout = target.Timeout, MaxResponseContentBufferSize = MaxReplyBytes,
    };

    private static SslClientAuthenticationOptions TlsOf(OtlpTarget target) => new()
    {
        CertificateChainPolicy = Load("CERTIFICATE", () => HostAuthorities.Policy(target.Authorities)),
        ClientCertificateContext = target.Certificate is not { } own ? null : Load(
            "CLIENT_CERTIFICATE and _CLIENT_KEY", () => SslStreamCertificateContext.Create(
                X509Certificate2.CreateFromPemFile(own, target.Key), Certificates(own), offline: true)),
    };

    private static X509Certificate2Collection Certificates(string path)
    {
        var certificates = new X509Certificate2Collection();
        certificates.ImportFromPemFile(path);
        return certificates.Count > 0 ? certificates : throw new IOException($"{path} holds no certificate");
    }

    private static T Load<T>(string variable, Func<T> read)
    {
        try
        {
            return read();
        }
        catch (Exception failure) when (
            failure is IOException or UnauthorizedAccessException or
                CryptographicException or ArgumentException)
        {
            throw new CommandException(ExitCode.Usage,
                $"TLS to the collector cannot be set up: {failure.Message.TrimEnd('.')}",
                $"name a PEM file in OTEL_EXPORTER_OTLP_{variable} (systemctl edit qublk)");
        }
    }
}
