using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace Ublk.Testing;

/// <summary>
/// An authority with a server and a client, as files with the names that GnuTLS clients of NBD look for.
/// </summary>
public sealed class Certificates : IDisposable
{
    private const string ForClients = "1.3.6.1.5.5.7.3.2";

    private readonly DirectoryInfo _directory = Directory.CreateTempSubdirectory("ublk-tls-");
    private readonly X509Certificate2 _authority;

    /// <summary>Creates the files in a new directory.</summary>
    public Certificates()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        DateTimeOffset from = DateTimeOffset.UtcNow.AddDays(-1);
        _authority = RequestAuthority("authority", key).CreateSelfSigned(from, from.AddDays(31));
        File.WriteAllText(PathOf("ca-cert.pem"), _authority.ExportCertificatePem());
        Issue(_authority, "server", "1.3.6.1.5.5.7.3.1");
        Issue(_authority, "client", ForClients);
    }

    /// <summary>Where the client's files are.</summary>
    public string Folder => _directory.FullName;

    /// <summary>The qublk options that name the server's files.</summary>
    public string[] Options => OptionsWith("ca-cert.pem");

    /// <summary>The same, with another file of trusted client authorities.</summary>
    public string[] OptionsWith(string authority) =>
    [
        "--tls-cert", PathOf("server-cert.pem"), "--tls-key", PathOf("server-key.pem"),
        "--tls-ca", PathOf(authority),
    ];

    /// <summary>One of the files.</summary>
    public string PathOf(string name) => Path.Combine(Folder, name);

    /// <summary>
    /// The client's certificate comes from an intermediate authority from now on, intermediate-cert.pem.
    /// </summary>
    public void PutClientBehindIntermediate()
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        using X509Certificate2 bare = Sign(RequestAuthority("intermediate", key), _authority);
        using X509Certificate2 intermediate = bare.CopyWithPrivateKey(key);
        File.WriteAllText(PathOf("intermediate-cert.pem"), intermediate.ExportCertificatePem());
        Issue(intermediate, "client", ForClients);
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _authority.Dispose();
        _directory.Delete(recursive: true);
    }

    private static CertificateRequest RequestAuthority(string name, ECDsa key)
    {
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        request.CertificateExtensions.Add(
            new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign, true));
        return request;
    }

    private static X509Certificate2 Sign(CertificateRequest request, X509Certificate2 issuer) =>
        request.Create(
            issuer, new DateTimeOffset(issuer.NotBefore), new DateTimeOffset(issuer.NotAfter),
            RandomNumberGenerator.GetBytes(16));

    private void Issue(X509Certificate2 issuer, string name, string purpose)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(false, false, 0, true));
        request.CertificateExtensions.Add(
            new X509KeyUsageExtension(X509KeyUsageFlags.DigitalSignature, true));
        request.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension([new Oid(purpose)], false));
        var names = new SubjectAlternativeNameBuilder();
        names.AddDnsName("localhost");
        names.AddIpAddress(IPAddress.Loopback);
        request.CertificateExtensions.Add(names.Build());
        using X509Certificate2 certificate = Sign(request, issuer);
        File.WriteAllText(PathOf($"{name}-cert.pem"), certificate.ExportCertificatePem());
        File.WriteAllText(PathOf($"{name}-key.pem"), key.ExportPkcs8PrivateKeyPem());
    }
}
