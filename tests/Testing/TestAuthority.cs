using System.Globalization;
using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;
using Ublk.Wire.Sessions;

namespace Ublk.Testing;

/// <summary>
/// Issues node certificates and identifies a node by the name in one, if it comes from this root, is within
/// its validity period and is not revoked. Each test creates its own. Thread-safe.
/// </summary>
public sealed class TestAuthority : IPeerTrust, IDisposable
{
    private const string NamePrefix = "node-";

    private readonly Lock _lock = new();
    private readonly HashSet<string> _revoked = new(StringComparer.Ordinal);
    private readonly List<string> _seen = [];
    private readonly List<X509Certificate2> _issued = [];
    private readonly TimeProvider _time;
    private readonly X509Certificate2 _root;
    private byte _lastSerial;

    /// <summary>Makes a root.</summary>
    public TestAuthority(TimeProvider time)
    {
        _time = time;
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=test cluster", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, true, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign, critical: true));
        DateTimeOffset now = time.GetUtcNow();
        _root = request.CreateSelfSigned(now.AddYears(-2), now.AddYears(2));
    }

    /// <summary>Serial numbers of the certificates that were checked, in order.</summary>
    public IReadOnlyList<string> Seen
    {
        get
        {
            lock (_lock)
            {
                return [.. _seen];
            }
        }
    }

    /// <summary>Gives a node a certificate, with its key.</summary>
    /// <param name="fromDays">Start of validity, in days from now.</param>
    /// <param name="untilDays">End of validity, in days from now.</param>
    public SslStreamCertificateContext Issue(NodeId node, double fromDays = -1, double untilDays = 1)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string name = NamePrefix + node.Value.ToString(CultureInfo.InvariantCulture);
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddDnsName(name);
        request.CertificateExtensions.Add(names.Build());
        request.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.DigitalSignature, critical: true));
        DateTimeOffset now = _time.GetUtcNow();
        lock (_lock)
        {
            using X509Certificate2 bare = request.Create(
                _root, now.AddDays(fromDays), now.AddDays(untilDays), [++_lastSerial]);
            X509Certificate2 certificate = bare.CopyWithPrivateKey(key);
            _issued.Add(certificate);
            return SslStreamCertificateContext.Create(
                certificate, additionalCertificates: null, offline: true);
        }
    }

    /// <summary>Revokes a certificate.</summary>
    public void Revoke(SslStreamCertificateContext certificate)
    {
        lock (_lock)
        {
            _revoked.Add(certificate.TargetCertificate.SerialNumber);
        }
    }

    /// <inheritdoc/>
    public PeerIdentity Identify(X509Certificate2 certificate, X509Certificate2Collection chain)
    {
        using var path = new X509Chain { ChainPolicy = ChainPolicies.Only([_root], chain) };
        path.ChainPolicy.VerificationFlags = X509VerificationFlags.IgnoreNotTimeValid;
        lock (_lock)
        {
            _seen.Add(certificate.SerialNumber);
            string? refusal = RefusalOf(certificate, path);
            return refusal is null && NodeOf(certificate) is { } node ? new PeerIdentity(node, null)
                : new PeerIdentity(default, refusal ?? "the certificate names no node");
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _root.Dispose();
        _issued.ForEach(certificate => certificate.Dispose());
    }

    private string? RefusalOf(X509Certificate2 certificate, X509Chain path)
    {
        if (!path.Build(certificate))
        {
            return "the certificate is not of this cluster's authority";
        }

        if (_revoked.Contains(certificate.SerialNumber))
        {
            return "the certificate was revoked";
        }

        DateTime now = _time.GetUtcNow().UtcDateTime;
        if (now < certificate.NotBefore.ToUniversalTime())
        {
            return "the time of the certificate has not begun";
        }

        return now > certificate.NotAfter.ToUniversalTime() ? "the certificate has expired" : null;
    }

    private static NodeId? NodeOf(X509Certificate2 certificate)
    {
        string? name = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .SelectMany(names => names.EnumerateDnsNames()).FirstOrDefault();
        return name?.StartsWith(NamePrefix, StringComparison.Ordinal) == true &&
            uint.TryParse(name.AsSpan(NamePrefix.Length), CultureInfo.InvariantCulture, out uint node)
            ? new NodeId(node) : null;
    }
}
