using System.Globalization;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Ids;

namespace Ublk.ControlPlane.Identity;

/// <summary>
/// Issues the certificates of a cluster's nodes. Its certificate is the only root that nodes trust. Any
/// thread.
/// </summary>
internal sealed class ClusterAuthority : IDisposable
{
    /// <summary>Default lifetime of a node certificate; it is renewed long before it expires.</summary>
    public static readonly TimeSpan NodeLife = TimeSpan.FromDays(90);

    /// <summary>
    /// The second name in every node's certificate. Prometheus verifies all targets of a job with one name.
    /// </summary>
    public const string SharedName = "qublk";

    /// <summary>The key usage of a TLS client. Source: RFC 5280, section 4.2.1.12.</summary>
    public const string ClientUse = "1.3.6.1.5.5.7.3.2";

    private const string NamePrefix = "node-";
    private const string ServerUse = "1.3.6.1.5.5.7.3.1"; // RFC 5280, section 4.2.1.12.
    private const int SerialBytes = 16;

    /// <summary>The clock skew allowed between nodes when the cluster is created.</summary>
    private static readonly TimeSpan s_skew = TimeSpan.FromMinutes(10);

    // A successor takes over after two thirds of this, so the old authority stays trusted for years.
    private static readonly TimeSpan s_ownLife = TimeSpan.FromDays(10 * 365);

    private readonly TimeProvider _time;
    private readonly X509Certificate2 _root;

    private ClusterAuthority(X509Certificate2 root, TimeProvider time)
    {
        _root = root;
        _time = time;
    }

    /// <summary>Its certificate, PEM.</summary>
    public string CertificatePem => _root.ExportCertificatePem();

    /// <summary>SHA-256 of its public key, 64 hexadecimal digits: what tokens pin.</summary>
    public string Hash => HashOf(_root.PublicKey);

    /// <summary>Its validity period, by the clock of the node that created it.</summary>
    public CertificateLife Life => CertificateLife.Of(_root);

    /// <summary>Creates the authority of a new cluster.</summary>
    public static ClusterAuthority Create(ClusterId cluster, TimeProvider time)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest($"CN=qublk cluster {cluster}", key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, true, 0, true));
        request.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.KeyCertSign | X509KeyUsageFlags.CrlSign, critical: true));

        // A cluster's authorities share their name. By this, curl and others tell them apart.
        request.CertificateExtensions.Add(new X509SubjectKeyIdentifierExtension(request.PublicKey, false));
        DateTimeOffset now = time.GetUtcNow();
        return new ClusterAuthority(request.CreateSelfSigned(now - s_skew, now + s_ownLife), time);
    }

    /// <summary>Creates this authority's successor.</summary>
    /// <param name="line">The authorities so far (<see cref="AuthorityLine"/>), with this one.</param>
    /// <returns>The extended line, with the successor's key.</returns>
    public AuthorityRecord Succeed(ClusterId cluster, string line) =>
        SuccessorOf(_root, cluster, line, _time);

    /// <summary>
    /// Creates a successor to an authority whose key is lost. A member signs the handover instead, which
    /// nodes accept, but remote clients do not.
    /// </summary>
    /// <param name="member">Its certificate, with its key.</param>
    /// <returns>The extended line, with the successor's key.</returns>
    public static AuthorityRecord SucceedLost(
        ClusterState state, X509Certificate2 member, TimeProvider time)
    {
        var cluster = new ClusterId(HexIds.Parse(state.Cluster));
        return SuccessorOf(member, cluster, state.Authority!.CertificatePem, time);
    }

    /// <summary>Loads an existing authority.</summary>
    /// <param name="certificatePem">Its certificate; any text after it is ignored.</param>
    /// <exception cref="CryptographicException">
    /// The certificate and key are corrupt or do not match.
    /// </exception>
    public static ClusterAuthority Load(string certificatePem, string keyPem, TimeProvider time)
    {
        try
        {
            return new ClusterAuthority(X509Certificate2.CreateFromPem(certificatePem, keyPem), time);
        }
        catch (ArgumentException failure)
        {
            throw new CryptographicException(failure.Message, failure);
        }
    }

    /// <summary>Its private key, PEM. Anyone with this key can act as the cluster.</summary>
    public string ExportKey()
    {
        using ECDsa key = _root.GetECDsaPrivateKey()!;
        return key.ExportPkcs8PrivateKeyPem();
    }

    /// <summary>
    /// Issues a node certificate that is valid from now, so its start shows the time of issue. It may start
    /// slightly before the authority's certificate: nodes do not check start times.
    /// </summary>
    /// <param name="request">A signing request, PEM, which proves that its sender has the key.</param>
    /// <param name="life">Its lifetime; null for <see cref="NodeLife"/>.</param>
    /// <returns>The certificate, PEM.</returns>
    /// <exception cref="CryptographicException">
    /// The request is invalid, or its key is not P-256 or P-384.
    /// </exception>
    public string Issue(NodeId node, string request, TimeSpan? life = null)
    {
        PublicKey key = KeyOf(request);
        string name = NameOf(node);
        var certificate = new CertificateRequest(
            new X500DistinguishedName($"CN={name}"), key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddDnsName(name); // Nodes read only the first name.
        names.AddDnsName(SharedName);
        certificate.CertificateExtensions.Add(names.Build());
        certificate.CertificateExtensions.Add(new X509BasicConstraintsExtension(false, false, 0, true));
        certificate.CertificateExtensions.Add(new X509KeyUsageExtension(
            X509KeyUsageFlags.DigitalSignature, critical: true));
        certificate.CertificateExtensions.Add(new X509EnhancedKeyUsageExtension(
            [new Oid(ServerUse), new Oid(ClientUse)], critical: false));
        if (_root.Extensions.OfType<X509SubjectKeyIdentifierExtension>().FirstOrDefault() is { } issuer)
        {
            certificate.CertificateExtensions.Add(
                X509AuthorityKeyIdentifierExtension.CreateFromSubjectKeyIdentifier(issuer));
        }

        DateTimeOffset now = _time.GetUtcNow();
        byte[] serial = RandomNumberGenerator.GetBytes(SerialBytes);
        serial[0] &= 0x7f; // Positive: RFC 5280, section 4.1.2.2.
        using ECDsa own = _root.GetECDsaPrivateKey()!;
        using X509Certificate2 issued = certificate.Create(
            _root.SubjectName, X509SignatureGenerator.CreateForECDsa(own), now, now + (life ?? NodeLife),
            serial);
        return issued.ExportCertificatePem();
    }

    /// <summary>SHA-256 of the public key in a signing request, 64 hexadecimal digits.</summary>
    /// <param name="request">PEM.</param>
    /// <exception cref="CryptographicException">As for <see cref="Issue"/>.</exception>
    public static string HashOfRequest(string request) => HashOf(KeyOf(request));

    /// <summary>SHA-256 of a public key with its algorithm (SubjectPublicKeyInfo), 64 hexadecimal digits.
    /// </summary>
    public static string HashOf(PublicKey key) =>
        Convert.ToHexStringLower(SHA256.HashData(key.ExportSubjectPublicKeyInfo()));

    /// <summary>What a node is called in its certificate.</summary>
    public static string NameOf(NodeId node) =>
        NamePrefix + node.Value.ToString(CultureInfo.InvariantCulture);

    /// <summary>The node that a certificate names; null for none.</summary>
    public static NodeId? NodeOf(X509Certificate2 certificate)
    {
        string? name = certificate.Extensions.OfType<X509SubjectAlternativeNameExtension>()
            .SelectMany(names => names.EnumerateDnsNames()).FirstOrDefault();
        return name?.StartsWith(NamePrefix, StringComparison.Ordinal) == true && uint.TryParse(
            name.AsSpan(NamePrefix.Length), NumberStyles.None, CultureInfo.InvariantCulture, out uint node)
            ? new NodeId(node) : null;
    }

    public void Dispose() => _root.Dispose();

    private static AuthorityRecord SuccessorOf(
        X509Certificate2 signer, ClusterId cluster, string line, TimeProvider time)
    {
        using ClusterAuthority next = Create(cluster, time);
        using ECDsa key = signer.GetECDsaPrivateKey()!;
        return new AuthorityRecord(
            AuthorityLine.Extend(line, KeyHandover.Sign(key, next.Hash), next.CertificatePem),
            next.ExportKey());
    }

    private static PublicKey KeyOf(string request)
    {
        CertificateRequest read;
        try
        {
            read = CertificateRequest.LoadSigningRequestPem(request, HashAlgorithmName.SHA256);
        }
        catch (ArgumentException failure)
        {
            throw new CryptographicException("no signing request in PEM form", failure);
        }

        using ECDsa? key = read.PublicKey.GetECDsaPublicKey();
        return key?.KeySize is 256 or 384 ? read.PublicKey
            : throw new CryptographicException("the key is not one of the curves P-256 and P-384");
    }
}
