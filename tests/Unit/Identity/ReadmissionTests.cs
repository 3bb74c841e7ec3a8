using System.Net.Security;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Node.Peers;
using Ublk.Wire.Ids;
using Ublk.Wire.Sessions;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>
/// Only a member with its own key is readmitted after its certificate has expired. Each case is presented to
/// a node of this test, over the same kind of connection that nodes use.
/// </summary>
[Trait("Kind", "Integration")]
public sealed class ReadmissionTests : IAsyncLifetime
{
    private const uint Second = 2;

    private CalendarCluster _cluster = null!;

    private CalendarNode First => _cluster.Nodes[0];

    public async ValueTask InitializeAsync() => _cluster = await CalendarCluster.OfAsync(2);

    public ValueTask DisposeAsync() => _cluster.DisposeAsync();

    [Fact]
    public async Task AMemberRenewsItsOwnCertificateAndCanDoNothingElse()
    {
        X509Certificate2 ended = await OffForMonthsAsync();
        using var way = new PeerHttp(First.Address, Shown(ended), _ => new PeerIdentity(default, null));
        PeerHttpException refused = await Assert.ThrowsAsync<PeerHttpException>(
            () => way.AskAsync(NodeRpcs.Report.Path, null, CancellationToken.None));
        Assert.Contains("certificate of node b has expired on", refused.Message, StringComparison.Ordinal);
        refused = await Assert.ThrowsAsync<PeerHttpException>(
            () => way.AskAsync(PeerRoutes.View, null, CancellationToken.None));
        Assert.Contains("has expired", refused.Message, StringComparison.Ordinal);

        PeerCertifyResponse answer = await AskAsync(ended, Second, RequestOf(ended));
        using X509Certificate2 renewed = X509Certificate2.CreateFromPem(answer.Certificate);
        Assert.True(renewed.NotAfter.ToUniversalTime() > _cluster.Clock.GetUtcNow().UtcDateTime);
        Assert.Equal(new NodeId(Second), ClusterAuthority.NodeOf(renewed));
        Assert.Equal("", answer.View!.State.Authority!.KeyPem);
    }

    [Fact]
    public async Task ACallerWithoutAMembersKeyIsRefused()
    {
        X509Certificate2 ended = await OffForMonthsAsync();
        using X509Certificate2 stranger = SelfMade("node-2");

        // A certificate request is not secret, and may have been copied.
        await RefusedAsync(null, Second, RequestOf(ended), "it shows no certificate");
        await RefusedAsync(stranger, Second, RequestOf(ended), "not from this cluster's authority");
        await RefusedAsync(stranger, Second, RequestOf(stranger), "not from this cluster's authority");
        await RefusedAsync(null, Second, RequestOf(stranger), "it shows no certificate");
        await RefusedAsync(stranger, 0, "nothing", "not from this cluster's authority");
    }

    [Fact]
    public async Task AMemberWhoseCertificateHasEndedGetsNoneOfAnother()
    {
        X509Certificate2 ended = await OffForMonthsAsync();
        X509Certificate2 others = Read(First);
        await RefusedAsync(ended, 1, RequestOf(ended), "has expired");
        await RefusedAsync(ended, 1, RequestOf(others), "has expired");
        await RefusedAsync(ended, Second, RequestOf(others), "has expired");
    }

    // A client has a copy of the node's former key.
    [Fact]
    public async Task AKeyThatWasTakenBackStaysOut()
    {
        X509Certificate2 copied = Read(_cluster.Nodes[1]);
        _ = await First.Operations.Nodes.RotateAsync("b", CancellationToken.None);
        await RefusedAsync(copied, Second, RequestOf(copied), "or was revoked");
        _ = await OffForMonthsAsync();
        await RefusedAsync(copied, Second, RequestOf(copied), "or was revoked");
    }

    [Fact]
    public async Task ANodeThatWasRemovedStaysOut()
    {
        X509Certificate2 ended = await OffForMonthsAsync();
        _ = await First.Operations.Nodes.RemoveNodeAsync("b", CancellationToken.None);
        await RefusedAsync(ended, Second, RequestOf(ended), "not in this cluster, or was removed");
        await _cluster.Nodes[1].StartAsync();
        await _cluster.PassAsync(TimeSpan.Zero);
        Assert.True(_cluster.Nodes[1].Runtime.Credentials.Life.EndsAt < _cluster.Clock.GetUtcNow());
    }

    private async Task<X509Certificate2> OffForMonthsAsync()
    {
        X509Certificate2 shown = Read(_cluster.Nodes[1]);
        await _cluster.Nodes[1].StopAsync();
        await _cluster.PassAsync(4 * CalendarCluster.Month);
        return shown;
    }

    private async Task RefusedAsync(X509Certificate2? shown, uint node, string request, string why)
    {
        PeerHttpException refused = await Assert.ThrowsAsync<PeerHttpException>(
            () => AskAsync(shown, node, request));
        Assert.Contains(why, refused.Message, StringComparison.Ordinal);
    }

    private async Task<PeerCertifyResponse> AskAsync(X509Certificate2? shown, uint node, string request)
    {
        using var way = new PeerHttp(
            First.Address, shown is null ? null : Shown(shown), _ => new PeerIdentity(default, null));
        return await way.AskAsync(
            PeerRoutes.Certify, JsonSerializer.SerializeToUtf8Bytes(
                new PeerCertifyRequest(node, request), PeerJson.Default.PeerCertifyRequest),
            PeerJson.Default.PeerCertifyResponse, CancellationToken.None);
    }

    private static SslStreamCertificateContext Shown(X509Certificate2 certificate) =>
        SslStreamCertificateContext.Create(certificate, null, offline: true);

    private static X509Certificate2 Read(CalendarNode node)
    {
        string pem = File.ReadAllText(Path.Combine(node.Data, "node.pem"));
        return X509Certificate2.CreateFromPem(pem, pem);
    }

    private static string RequestOf(X509Certificate2 certificate)
    {
        using ECDsa key = certificate.GetECDsaPrivateKey()!;
        return new CertificateRequest("CN=any", key, HashAlgorithmName.SHA256).CreateSigningRequestPem();
    }

    private static X509Certificate2 SelfMade(string name)
    {
        using var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        var request = new CertificateRequest($"CN={name}", key, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddDnsName(name);
        request.CertificateExtensions.Add(names.Build());
        return request.CreateSelfSigned(DateTimeOffset.UnixEpoch, DateTimeOffset.UnixEpoch.AddYears(200));
    }
}
