using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Ublk.Wire.Ids;
using Ublk.Wire.Sessions;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>Which certificates identify a node of the cluster.</summary>
public sealed class ClusterTrustTests : IDisposable
{
    private readonly OffsetClock _time = new();
    private readonly ClusterWorld _world = new();
    private readonly ClusterAuthority _authority;
    private readonly ClusterTrust _trust;

    public ClusterTrustTests()
    {
        _authority = ClusterAuthority.Create(new ClusterId(7), _time);
        _trust = new ClusterTrust(
            new TrustedAuthorities(() => _authority.CertificatePem), () => _world.State, _time);
        (_, string request) = NewKey();
        var authority = new AuthorityRecord(_authority.CertificatePem, _authority.ExportKey());
        _world.Done(new MakeCluster(ClusterWorld.Id(7), authority, ClusterWorld.Candidate("a") with
        {
            Key = ClusterAuthority.HashOfRequest(request),
        }));
        First = Certificate(_authority.Issue(new NodeId(1), request));
    }

    private X509Certificate2 First { get; }

    [Fact]
    public void ANodeOfTheClusterIsKnown()
    {
        Assert.Equal(new PeerIdentity(new NodeId(1), null), Identify(First));
        Assert.Equal(64, _authority.Hash.Length);
    }

    // Another cluster's authority has the same name, and issues a certificate for the same node.
    [Fact]
    public void ACertificateOfAnotherAuthorityIsRefused()
    {
        using var other = ClusterAuthority.Create(new ClusterId(7), _time);
        (_, string request) = NewKey();
        Refused("not from this cluster's authority", Certificate(other.Issue(new NodeId(1), request)));
        Assert.NotEqual(_authority.Hash, other.Hash, StringComparer.Ordinal);
    }

    [Fact]
    public void ARevokedKeyIsRefused()
    {
        (_, string request) = NewKey();
        X509Certificate2 next = Certificate(_authority.Issue(new NodeId(1), request));
        Refused("does not belong to node a, or was revoked", next);

        // During a rotation both keys are valid, afterwards only the new one.
        string[] both = [.. _world.State.Node(1)!.Keys, ClusterAuthority.HashOfRequest(request)];
        _world.Done(new ChangeNode(1, _world.State.Node(1)!.Version) { Keys = both });
        Assert.Null(Identify(First).Refusal);
        Assert.Null(Identify(next).Refusal);
        _world.Done(new ChangeNode(1, _world.State.Node(1)!.Version) { Keys = both[1..] });
        Refused("revoked", First);
        Assert.Null(Identify(next).Refusal);
    }

    [Fact]
    public void ARemovedNodeIsRefused()
    {
        _world.Done(new ChangeNode(1, _world.State.Node(1)!.Version) { Standing = NodeStanding.Removed });
        Refused("node 1 is not in this cluster, or was removed", First);
    }

    [Fact]
    public void AnExpiredCertificateIsRefusedAndAClockThatIsBehindIsNot()
    {
        _time.Offset = ClusterAuthority.NodeLife + TimeSpan.FromMinutes(1);
        Refused("has expired", First);
        _time.Offset = TimeSpan.FromDays(-3650);
        Assert.Null(Identify(First).Refusal);
    }

    [Fact]
    public void AnInvalidSigningRequestGetsNoCertificate()
    {
        (_, string request) = NewKey();
        (_, string other) = NewKey();
        string[] lines = request.Split('\n'), others = other.Split('\n');
        lines[^2] = others[^2]; // The signature of another one.
        Assert.ThrowsAny<CryptographicException>(
            () => _authority.Issue(new NodeId(2), string.Join('\n', lines)));
        Assert.ThrowsAny<CryptographicException>(() => _authority.Issue(new NodeId(2), "no request"));
        using var rsa = RSA.Create(2048);
        var weak = new CertificateRequest("CN=x", rsa, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        Assert.ThrowsAny<CryptographicException>(
            () => _authority.Issue(new NodeId(2), weak.CreateSigningRequestPem()));
    }

    [Fact]
    public void AnAuthorityIsSavedAndGoesOn()
    {
        using var loaded = ClusterAuthority.Load(_authority.CertificatePem, _authority.ExportKey(), _time);
        Assert.Equal(_authority.Hash, loaded.Hash);
        using var other = ClusterAuthority.Create(new ClusterId(8), _time);
        Assert.ThrowsAny<CryptographicException>(
            () => ClusterAuthority.Load(_authority.CertificatePem, other.ExportKey(), _time));
    }

    public void Dispose()
    {
        First.Dispose();
        _authority.Dispose();
    }

    private static (ECDsa Key, string Request) NewKey()
    {
        var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest("CN=any", key, HashAlgorithmName.SHA256);
        return (key, request.CreateSigningRequestPem());
    }

    private static X509Certificate2 Certificate(string pem) => X509Certificate2.CreateFromPem(pem);

    private PeerIdentity Identify(X509Certificate2 certificate) => _trust.Identify(certificate, []);

    private void Refused(string why, X509Certificate2 certificate)
    {
        PeerIdentity identity = Identify(certificate);
        Assert.Equal(default, identity.Node);
        Assert.Contains(why, identity.Refusal);
    }
}
