using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Microsoft.AspNetCore.Connections;
using Ublk.Frontend.Nbd;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;

namespace Ublk.Common;

/// <summary>
/// TLS for an export. Clients must present a certificate issued by the given CA; all such clients have the
/// same access. When the files are renewed, new connections use them and existing connections continue.
/// </summary>
internal sealed class ExportTls : INbdTls, IPeerTrust
{
    private const string ClientAuthentication = "1.3.6.1.5.5.7.3.2"; // RFC 5280, section 4.2.1.12.

    private readonly Loop _loop;
    private readonly TimeProvider _time;
    private readonly FollowedFiles<Certificates> _files;
    private readonly TlsOptions _options;

    private ExportTls(Loop loop, TimeProvider time, FollowedFiles<Certificates> files)
    {
        _loop = loop;
        _time = time;
        _files = files;

        // Clients that support only TLS 1.2 must be served too. Source: doc/proto.md of the nbd project, "TLS
        // versions".
        _options = new TlsOptions
        {
            Certificate = CurrentCertificate,
            Trust = this,
            IsBetweenNodes = false,
            Protocols = SslProtocols.Tls12 | SslProtocols.Tls13,
        };
    }

    /// <summary>Reads the files.</summary>
    /// <param name="tell">Is told when the files change.</param>
    /// <exception cref="CommandException">A file is missing or invalid.</exception>
    public static ExportTls Load(
        ExportTlsFiles files, Loop loop, TimeProvider time, Action<string> tell) => new(
        loop, time, new FollowedFiles<Certificates>(
            [files.Certificate, files.Key, files.Authority], () => Read(files), tell));

    /// <summary>Checks that <see cref="Load"/> would succeed.</summary>
    /// <exception cref="CommandException">A file is missing or invalid.</exception>
    public static void Check(ExportTlsFiles files) => _ = Read(files);

    public async ValueTask<ConnectionContext> SecureAsync(ConnectionContext connection)
    {
        // The handshake completes on the thread pool; the caller must continue on the loop.
        var isDone = new Signal();
        Task<TlsConnection> handshake = TlsConnection.AcceptAsync(connection, _options, _time);
        Background.Start("TLS handshake of an NBD client", handshake.ContinueWith(
            _ => _loop.Post(isDone.Set), CancellationToken.None, TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default));
        await isDone.WaitAsync();
        try
        {
            return await handshake;
        }
        catch (PeerRefusedException refused)
        {
            throw new IOException(refused.Message, refused);
        }
    }

    public PeerIdentity Identify(X509Certificate2 certificate, X509Certificate2Collection chain)
    {
        X509Certificate2Collection authority = _files.Now.Authority;
        using var path = new X509Chain { ChainPolicy = ChainPolicies.Only(authority, chain) };
        path.ChainPolicy.ApplicationPolicy.Add(new Oid(ClientAuthentication));

        // The CA file may hold only an intermediate certificate, so the chain need not reach a root. It must
        // include a certificate from that file.
        path.ChainPolicy.VerificationFlags = X509VerificationFlags.AllowUnknownCertificateAuthority;
        bool isTrusted = path.Build(certificate) &&
            path.ChainElements.Any(element => authority.Contains(element.Certificate));
        return isTrusted ? new PeerIdentity(default, Refusal: null)
            : new PeerIdentity(default, $"the client's certificate is not trusted: {WhyNot(path)}");
    }

    // Each handshake checks the files, on the thread pool, so an export without clients needs no timer.
    private SslStreamCertificateContext CurrentCertificate()
    {
        _files.LookAgain();
        return _files.Now.Own;
    }

    private static Certificates Read(ExportTlsFiles files)
    {
        X509Certificate2Collection chain = CertificatesIn(files.Certificate);
        X509Certificate2Collection authority = CertificatesIn(files.Authority);
        try
        {
            var certificate = X509Certificate2.CreateFromPemFile(files.Certificate, files.Key);
            chain.RemoveAt(0);
            return new Certificates(
                SslStreamCertificateContext.Create(certificate, chain, offline: true), authority);
        }
        catch (Exception failure) when (failure is CryptographicException or ArgumentException)
        {
            throw new CommandException(ExitCode.Failure,
                $"{files.Key} is not the key of {files.Certificate}: {failure.Message}");
        }
        catch (FileNotFoundException)
        {
            throw new CommandException(ExitCode.NotFound, $"there is no file {files.Key}");
        }
    }

    private static string WhyNot(X509Chain path) =>
        path.ChainStatus.Length > 0 ? path.ChainStatus[0].StatusInformation.Trim() : "no reason is known";

    private static X509Certificate2Collection CertificatesIn(string path)
    {
        var found = new X509Certificate2Collection();
        try
        {
            found.ImportFromPemFile(path);
        }
        catch (Exception failure) when (failure is FileNotFoundException or DirectoryNotFoundException)
        {
            throw new CommandException(ExitCode.NotFound, $"there is no file {path}");
        }
        catch (CryptographicException failure)
        {
            throw new CommandException(ExitCode.Failure, $"{path}: {failure.Message}");
        }

        return found.Count > 0 ? found
            : throw new CommandException(ExitCode.Failure, $"{path} has no certificate in PEM form");
    }

    /// <summary>What the files hold.</summary>
    private sealed record Certificates(
        SslStreamCertificateContext Own, X509Certificate2Collection Authority);
}
