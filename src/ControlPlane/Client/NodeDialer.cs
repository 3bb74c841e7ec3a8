using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Wire.Security;

namespace Ublk.ControlPlane.Client;

/// <summary>
/// Opens TLS connections to the nodes of an access file's cluster. If the cluster has replaced its authority
/// since the file was made, it follows the signed handovers to the new one. Thread-safe.
/// </summary>
internal sealed class NodeDialer : IDisposable
{
    private const int MaxLineBytes = 1 << 20;

    private readonly X509Certificate2 _certificate;
    private readonly SslStreamCertificateContext _own;
    private readonly TimeProvider _time;
    private volatile X509Certificate2[] _authorities;

    public NodeDialer(AccessFile file, TimeProvider time)
    {
        _time = time;
        _certificate = file.LoadCertificate();
        _own = SslStreamCertificateContext.Create(_certificate, null, offline: true);
        _authorities = [.. AuthorityLine.CertificatesIn(file.Authorities)];
    }

    /// <summary>Connects to a node that the cluster's authority vouches for.</summary>
    /// <param name="address">HOST:PORT, checked.</param>
    /// <exception cref="IOException">It failed; the message says why.</exception>
    public async Task<Stream> DialAsync(string address, CancellationToken cancellationToken)
    {
        for (bool mayLearn = true; ; mayLearn = false)
        {
            string? problem = null;
            try
            {
                return await ShakeHandsAsync(
                    address, _own, (_, shown, _, _) => (problem = ProblemOf(shown)) is null,
                    cancellationToken);
            }
            catch (IOException refused) when (problem is not null)
            {
                if (!mayLearn || !await LearnAsync(address, cancellationToken))
                {
                    throw new IOException(problem, refused);
                }
            }
        }
    }

    public void Dispose() => _certificate.Dispose();

    private static async Task<Stream> ShakeHandsAsync(
        string address, SslStreamCertificateContext? own, RemoteCertificateValidationCallback isTrusted,
        CancellationToken cancellationToken)
    {
        _ = HostPort.TryParse(address, out EndPoint? endPoint);
        var socket = new Socket(SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        SslStream? tls = null;
        try
        {
            await socket.ConnectAsync(endPoint!, cancellationToken);
            PublicListener.KeepAlive(socket);
            tls = new SslStream(new NetworkStream(socket, ownsSocket: true));
            var options = new SslClientAuthenticationOptions { ClientCertificateContext = own };
            await tls.AuthenticateAsClientAsync(TlsSides.SetUp(options, isTrusted), cancellationToken);
            return tls;
        }
        catch (Exception failure)
        {
            if (tls is not null)
            {
                await tls.DisposeAsync();
            }

            socket.Dispose();
            if (failure is not (SocketException or AuthenticationException or IOException))
            {
                throw;
            }

            throw new IOException(tls is null ? failure.Message
                : "the TLS handshake failed: it is in no cluster, is starting, or is too busy", failure);
        }
    }

    private string? ProblemOf(X509Certificate? shown)
    {
        if (shown is not X509Certificate2 certificate ||
            !AuthorityLine.IsIssuedBy(certificate, _authorities, []) ||
            ClusterAuthority.NodeOf(certificate) is null)
        {
            return "its certificate is not from this cluster's authority";
        }

        DateTimeOffset end = CertificateLife.Of(certificate).EndsAt;
        return end < _time.GetUtcNow()
            ? $"its certificate has expired on {ClockGap.Text(end)}, by the clock of this host"
            : null;
    }

    // Anybody may answer here: only what a known authority has signed is believed.
    private async Task<bool> LearnAsync(string address, CancellationToken cancellationToken)
    {
        using var http = new HttpClient(new SocketsHttpHandler
        {
            UseProxy = false,
            AllowAutoRedirect = false,
#pragma warning disable CA5359 // The reply is verified, not the connection, and the client shows no key.
            ConnectCallback = (_, ended) => new(ShakeHandsAsync(address, null, (_, _, _, _) => true, ended)),
#pragma warning restore CA5359
        })
        {
            MaxResponseContentBufferSize = MaxLineBytes,
        };
        try
        {
            var uri = new Uri($"http://{ClusterAuthority.SharedName}{AdminMedia.AuthoritiesPath}");
            string line = await http.GetStringAsync(uri, cancellationToken);
            X509Certificate2[] known = _authorities;
            X509Certificate2Collection heard =
                AuthorityLine.TrustedIn(line, known.Select(one => ClusterAuthority.HashOf(one.PublicKey)));
            _authorities = [.. known.Union(heard)];
            return heard.Count > 0;
        }
        catch (Exception failure) when (
            failure is HttpRequestException or CryptographicException or InvalidOperationException)
        {
            return false;
        }
    }
}
