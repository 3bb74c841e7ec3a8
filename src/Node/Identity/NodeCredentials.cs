using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.Node.Common;
using Ublk.Node.Metadata;
using Ublk.Wire.Ids;
using Ublk.Wire.Security;

namespace Ublk.Node.Identity;

/// <summary>
/// What a node shows to others, and whom it trusts. A renewed certificate is shown from the next handshake
/// on. Any thread.
/// </summary>
internal sealed class NodeCredentials
{
    private readonly NodeDirectory _directory;
    private readonly Func<ClusterState> _state;
    private readonly TimeProvider _time;
    private readonly Lock _changing = new();
    private volatile SslStreamCertificateContext _shown;
    private volatile string _keptLine;
    private volatile string? _problem;

    /// <summary>Reads them.</summary>
    /// <param name="directory">The node's.</param>
    /// <param name="state">What the node knows of the cluster.</param>
    /// <param name="time">The clock.</param>
    /// <exception cref="CommandException">A file is missing or damaged.</exception>
    public NodeCredentials(NodeDirectory directory, Func<ClusterState> state, TimeProvider time)
    {
        _directory = directory;
        _time = time;
        _state = state;
        _keptLine = directory.LoadAuthority();
        _shown = Read();
        Trust = new ClusterTrust(new TrustedAuthorities(() => Line, time), state, time);
        Tls = new TlsOptions { Certificate = () => _shown, Trust = Trust };
    }

    /// <summary>Whom it trusts.</summary>
    public ClusterTrust Trust { get; }

    /// <summary>Both sides of connections with other nodes.</summary>
    public TlsOptions Tls { get; }

    /// <summary>From when to when its certificate is good.</summary>
    public CertificateLife Life => CertificateLife.Of(_shown.TargetCertificate);

    /// <summary>
    /// Why its certificate has not been renewed for long, for people; null while nothing is wrong.
    /// </summary>
    public string? Problem
    {
        get => _problem;
        set => _problem = value;
    }

    /// <summary>SHA-256 of the key that it shows, 64 hexadecimal digits.</summary>
    public string Key => ClusterAuthority.HashOf(_shown.TargetCertificate.PublicKey);

    /// <summary>
    /// What tells anybody who this node is, PEM: the cluster's authorities, and what its own former keys have
    /// said. It proves itself, so whoever asks may have it, from whomever.
    /// </summary>
    public string Introduction => $"{Line}\n{_directory.FormerKeys}";

    // What was kept is for a node that has lost what it knew.
    private string Line => _state().Authority?.CertificatePem ?? _keptLine;

    /// <summary>Keeps what the cluster's authorities are now, beside what else the node knows.</summary>
    public void KeepAuthority()
    {
        string line = Line;
        if (line != _keptLine)
        {
            _directory.KeepAuthority(line);
            _keptLine = line;
        }
    }

    /// <summary>A new key, and the request to have it certified; nothing is kept.</summary>
    /// <param name="node">The node; 0 where it has no number yet.</param>
    public static NewKey MakeKey(NodeId node)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        string request = RequestFor(node, key);
        return new NewKey(
            request, ClusterAuthority.HashOfRequest(request), key.ExportPkcs8PrivateKeyPem());
    }

    /// <summary>A request to have the key that is shown certified once more.</summary>
    public string RequestAgain()
    {
        using ECDsa key = _shown.TargetCertificate.GetECDsaPrivateKey()!;
        return RequestFor(new NodeId(_directory.Identity!.Node), key);
    }

    /// <summary>
    /// What is wrong with the clock of this node, or of who has issued a certificate just now; null where
    /// they go together.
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
    /// From now on the node shows another certificate of the key that it has; of no effect where it has got
    /// another key meanwhile.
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

    /// <summary>From now on the node shows another key; the former one says so, for those who are away.
    /// </summary>
    /// <param name="key">The key.</param>
    /// <param name="certificate">PEM of its certificate.</param>
    public void Rotate(NewKey key, string certificate)
    {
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

/// <summary>A key that was made just now.</summary>
/// <param name="Request">Signing request, PEM.</param>
/// <param name="Hash">SHA-256 of the public key, 64 hexadecimal digits.</param>
/// <param name="KeyPem">The key, PEM.</param>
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
