using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.ControlPlane.Identity;

/// <summary>
/// A node's certificate and its trust in peers. A renewed certificate is used from the next handshake on. Any
/// thread.
/// </summary>
internal sealed class NodeCredentials
{
    /// <summary>
    /// How long a TLS handshake between nodes may take. After a boot all of them run at once, and a slow host
    /// must finish some of them before it gives up any.
    /// </summary>
    public static readonly TimeSpan HandshakeLimit = TimeSpan.FromSeconds(15);

    private readonly NodeDirectory _directory;
    private readonly Func<ClusterState> _state;
    private readonly TimeProvider _time;
    private readonly Lock _changing = new();
    private readonly TrustedAuthorities _authorities;
    private (X509Certificate2? Shown, X509Certificate2[]? Issuers, bool IsOrphaned) _judged;
    private volatile SslStreamCertificateContext _shown;
    private volatile string _keptLine;
    private volatile string? _problem;

    /// <summary>Loads the credentials.</summary>
    /// <param name="state">What the node knows of the cluster.</param>
    /// <exception cref="CommandException">A file is missing or damaged.</exception>
    public NodeCredentials(NodeDirectory directory, Func<ClusterState> state, TimeProvider time)
    {
        _directory = directory;
        _time = time;
        _state = state;
        _keptLine = directory.LoadAuthority();
        _shown = Read();
        _authorities = new TrustedAuthorities(() => Line);
        Trust = new ClusterTrust(_authorities, state, time);
        Tls = new TlsOptions { Certificate = () => _shown, Trust = Trust, HandshakeLimit = HandshakeLimit };
    }

    /// <summary>Decides which peers are trusted.</summary>
    public ClusterTrust Trust { get; }

    /// <summary>Client and server TLS options for connections between nodes.</summary>
    public TlsOptions Tls { get; }

    /// <summary>The validity period of its certificate.</summary>
    public CertificateLife Life => CertificateLife.Of(_shown.TargetCertificate);

    /// <summary>Whether its certificate's authority was dropped or lost, or may have been.</summary>
    public bool IsOrphaned
    {
        get
        {
            X509Certificate2 shown = _shown.TargetCertificate;
            X509Certificate2[] issuers = _authorities.Preferred;
            lock (_changing)
            {
                if (!ReferenceEquals(_judged.Shown, shown) || _judged.Issuers != issuers)
                {
                    _judged = (shown, issuers, !AuthorityLine.IsIssuedBy(shown, issuers, []));
                }

                return _judged.IsOrphaned;
            }
        }
    }

    /// <summary>A message that says why certificate renewal keeps failing; otherwise null.</summary>
    public string? Problem
    {
        get => _problem;
        set => _problem = value;
    }

    /// <summary>SHA-256 of its current public key, 64 hexadecimal digits.</summary>
    public string Key => ClusterAuthority.HashOf(_shown.TargetCertificate.PublicKey);

    /// <summary>
    /// The cluster's authorities and this node's key handovers, PEM, with which a peer can identify this
    /// node. The contents are signed, so they can be sent and received without authentication.
    /// </summary>
    public string Introduction => $"{Line}\n{_directory.FormerKeys}";

    /// <summary>
    /// The cluster's authorities (<see cref="AuthorityLine"/>); the stored copy if the node has lost its
    /// cluster state.
    /// </summary>
    public string Line => _state().Authority?.CertificatePem ?? _keptLine;

    /// <summary>This node's time, and the authority of its certificate.</summary>
    public TrustReport Report() => new(
        _time.GetUtcNow(),
        AuthorityLine.CertificatesIn(Line)
            .Where(one => AuthorityLine.IsIssuedBy(_shown.TargetCertificate, [one], []))
            .Select(one => ClusterAuthority.HashOf(one.PublicKey)).FirstOrDefault());

    /// <summary>Saves the cluster's current authorities in the node directory.</summary>
    public void KeepAuthority()
    {
        string line = Line;
        if (line != _keptLine)
        {
            _directory.KeepAuthority(line);
            _keptLine = line;
        }
    }

    /// <summary>Creates a key and its signing request; stores nothing.</summary>
    /// <param name="node">The node; 0 if it has no number yet.</param>
    public static NewKey MakeKey(NodeId node)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string request = RequestFor(node, key);
        return new NewKey(
            request, ClusterAuthority.HashOfRequest(request), key.ExportPkcs8PrivateKeyPem());
    }

    /// <summary>Creates a signing request for the current key.</summary>
    public string RequestAgain()
    {
        using ECDsa key = _shown.TargetCertificate.GetECDsaPrivateKey()!;
        return RequestFor(new NodeId(_directory.Identity!.Node), key);
    }

    /// <summary>
    /// A message if this node's clock differs too much from that of the node that has just issued a
    /// certificate; otherwise null.
    /// </summary>
    /// <param name="certificate">PEM.</param>
    public string? ClockProblemOf(string certificate)
    {
        using X509Certificate2 issued = X509Certificate2.CreateFromPem(certificate);
        return ClockGap.ProblemOf(
            $"node {_directory.Identity!.Name}", _time.GetUtcNow(), "the node that issues certificates",
            new DateTimeOffset(issued.NotBefore.ToUniversalTime()));
    }

    /// <summary>
    /// Switches to a new certificate for the current key. Does nothing if the key has changed meanwhile.
    /// </summary>
    /// <param name="certificate">PEM.</param>
    public void UseCertificate(string certificate)
    {
        lock (_changing)
        {
            using X509Certificate2 issued = X509Certificate2.CreateFromPem(certificate);
            X509Certificate2 shown = _shown.TargetCertificate;
            if (ClusterAuthority.HashOf(issued.PublicKey) == ClusterAuthority.HashOf(shown.PublicKey))
            {
                using ECDsa key = shown.GetECDsaPrivateKey()!;
                Keep(key.ExportPkcs8PrivateKeyPem(), certificate);
            }
        }
    }

    /// <summary>Switches to a new key. The former key signs a handover for nodes that are offline.</summary>
    /// <param name="certificate">PEM of its certificate.</param>
    /// <exception cref="CommandException">The certificate is for another key; nothing is written.</exception>
    public void Rotate(NewKey key, string certificate)
    {
        using X509Certificate2 issued = X509Certificate2.CreateFromPem(certificate);
        if (ClusterAuthority.HashOf(issued.PublicKey) != key.Hash)
        {
            string name = _directory.Identity!.Name;
            throw new CommandException(ExitCode.Busy,
                $"node {name} keeps its key, because another rotation of it has begun meanwhile",
                $"when that has ended, repeat this one if it is still needed: qublk node rotate {name}");
        }

        lock (_changing)
        {
            using ECDsa former = _shown.TargetCertificate.GetECDsaPrivateKey()!;
            _directory.FormerKeys += KeyHandover.Sign(former, key.Hash) + "\n";
            Keep(key.KeyPem, certificate);
        }
    }

    private static string RequestFor(NodeId node, ECDsa key) => new CertificateRequest(
        $"CN={ClusterAuthority.NameOf(node)}", key, HashAlgorithmName.SHA256).CreateSigningRequestPem();

    private void Keep(string key, string certificate)
    {
        _directory.Renew(NewKey.With(key, certificate));
        _shown = Read();
    }

    private SslStreamCertificateContext Read() =>
        SslStreamCertificateContext.Create(_directory.LoadCertificate(), null, offline: true);
}

/// <summary>A newly created key.</summary>
/// <param name="Request">Signing request, PEM.</param>
/// <param name="Hash">SHA-256 of the public key, 64 hexadecimal digits.</param>
internal sealed record NewKey(string Request, string Hash, string KeyPem)
{
    /// <summary>The key with its certificate, as a node keeps them.</summary>
    /// <param name="certificate">PEM.</param>
    public string With(string certificate) => With(KeyPem, certificate);

    /// <summary>A key with its certificate, as a node keeps them.</summary>
    /// <param name="key">PEM.</param>
    /// <param name="certificate">PEM.</param>
    public static string With(string key, string certificate) => $"{key}\n{certificate}\n";
}
