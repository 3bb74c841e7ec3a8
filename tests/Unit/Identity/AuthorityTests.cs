using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Testing;
using Ublk.Tests.Unit.Metadata;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>A cluster's authority is replaced long before it expires, and no node is locked out.</summary>
[Trait("Kind", "Integration")]
public sealed class AuthorityTests : IDisposable
{
    private static readonly TimeSpan s_own = TimeSpan.FromDays(10 * 365);
    private static readonly ClusterId s_cluster = new(7);

    private readonly OffsetClock _time = new();
    private readonly ClusterAuthority _first;

    public AuthorityTests() => _first = ClusterAuthority.Create(s_cluster, _time);

    public void Dispose() => _first.Dispose();

    [Fact]
    public async Task LeavesToJoinOutliveTheAuthorityThatTheyName()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        string first = cluster.Authority;
        await cluster.PassAsync(s_own / 2);
        Assert.Equal(first, cluster.Authority);
        string token = "";
        while (cluster.Authority == first)
        {
            token = await cluster.TokenAsync();
            await cluster.PassAsync(TimeSpan.FromMinutes(59));
            cluster.Clock.Offset += cluster.Authority == first ? CalendarCluster.Month : TimeSpan.Zero;
        }

        await cluster.NewNode().BeginAsync(token);

        // Tokens created now work too, while both authorities are trusted and after the first has expired.
        await cluster.NewNode().BeginAsync(await cluster.TokenAsync());
        await cluster.PassAsync(s_own / 2);
        _ = Assert.Single(AuthorityLine.TermsIn(cluster.Authority));
        await cluster.NewNode().BeginAsync(await cluster.TokenAsync());
        await cluster.AllAnswerAsync();
    }

    [Fact]
    public async Task AClusterThatWasOffBeyondTheEndOfItsAuthorityGetsAnother()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(2);
        string first = cluster.Authority;
        await Task.WhenAll(cluster.Nodes.Select(node => node.StopAsync()));
        cluster.Clock.Offset += s_own * 1.1;
        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        await cluster.SettleAsync();
        Assert.Equal(first, cluster.Authority);
        await UntilReplacedAsync(cluster);
        await cluster.PassAsync(AuthorityPlan.Agreement);
        await cluster.AllAnswerAsync();
    }

    [Fact]
    public async Task AnAuthorityFromTheFutureIsReplacedOnceTheClockIsRight()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        cluster.Clock.Offset = s_own * 1.3;
        await UntilReplacedAsync(cluster);
        cluster.Clock.Offset = TimeSpan.Zero;
        await UntilReplacedAsync(cluster);
        await cluster.PassAsync(TimeSpan.FromHours(2));
        await cluster.NewNode().BeginAsync(await cluster.TokenAsync());
        await cluster.AllAnswerAsync();
    }

    [Fact]
    public void OnlyATrustedAuthorityCanCertifyItsSuccessor()
    {
        AuthorityRecord next = _first.Succeed(s_cluster, _first.CertificatePem);
        using var second = ClusterAuthority.Load(next.CertificatePem, next.KeyPem, _time);
        Assert.NotEqual(_first.Hash, second.Hash, StringComparer.Ordinal);
        using X509Certificate2 issued = IssuedBy(second);
        var trusted = new TrustedAuthorities(() => _first.CertificatePem);
        Assert.False(AuthorityLine.IsIssuedBy(issued, trusted.Now, []));

        // A member's key, or any other key, certifies another authority with the same name.
        using var stranger = ClusterAuthority.Create(s_cluster, _time);
        using var member = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        foreach (string said in (string[])["", KeyHandover.Sign(member, stranger.Hash)])
        {
            Assert.False(trusted.Hear($"{stranger.CertificatePem}\n{_first.CertificatePem}\n{said}"));
        }

        Assert.False(trusted.Hear("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"));
        Assert.True(trusted.Hear(next.CertificatePem));
        Assert.False(trusted.Hear(next.CertificatePem));
        Assert.True(AuthorityLine.IsIssuedBy(issued, trusted.Now, []));
        using X509Certificate2 foreign = IssuedBy(stranger);
        Assert.False(AuthorityLine.IsIssuedBy(foreign, trusted.Now, []));
    }

    [Fact]
    public void AFormerAuthorityIsTrustedUntilItIsDropped()
    {
        using X509Certificate2 issued = IssuedBy(_first);
        _time.Offset = s_own + TimeSpan.FromDays(1);
        AuthorityRecord next = _first.Succeed(s_cluster, _first.CertificatePem);
        string line = next.CertificatePem;
        var trusted = new TrustedAuthorities(() => line);
        Assert.True(AuthorityLine.IsIssuedBy(issued, trusted.Now, []));
        line = AuthorityLine.Without(line, [_first.Hash]);
        Assert.False(AuthorityLine.IsIssuedBy(issued, trusted.Now, []));

        // A node that was away this long knows only the old authority, and verifies the next one with it.
        var old = new TrustedAuthorities(() => _first.CertificatePem);
        using var second = ClusterAuthority.Load(next.CertificatePem, next.KeyPem, _time);
        AuthorityRecord third = second.Succeed(s_cluster, line);
        Assert.Equal(2, AuthorityLine.CertificatesIn(third.CertificatePem).Count);
        Assert.True(old.Hear(third.CertificatePem));
        using var last = ClusterAuthority.Load(third.CertificatePem, third.KeyPem, _time);
        using X509Certificate2 newest = IssuedBy(last);
        Assert.True(AuthorityLine.IsIssuedBy(newest, old.Now, []));
    }

    [Fact]
    public void ConcurrentAuthorityReplacementsConflict()
    {
        ClusterWorld world = ClusterWorld.Of(1);
        var next = new AuthorityRecord("next", "next key");
        world.Not(CommandStatus.Invalid, "incomplete authority",
            new ReplaceAuthority("certificate", new("x", "")));
        world.Not(CommandStatus.Conflict, "meanwhile", new ReplaceAuthority("another", next));
        world.Done(new ReplaceAuthority("certificate", next));
        ulong revision = world.State.Revision;
        world.Done(new ReplaceAuthority("certificate", next));
        world.Not(
            CommandStatus.Conflict, "meanwhile", new ReplaceAuthority("certificate", new("x", "y")));
        Assert.Equal((next, revision), (world.State.Authority, world.State.Revision));
    }

    // A node that has just started does not lead yet.
    private static Task UntilReplacedAsync(CalendarCluster cluster)
    {
        string before = cluster.Authority;
        return Wait.UntilAsync(
            async () =>
            {
                await cluster.PassAsync(AuthorityPlan.Agreement);
                return cluster.Authority != before;
            },
            () => "the authority stays");
    }

    private static X509Certificate2 IssuedBy(ClusterAuthority authority) => X509Certificate2.CreateFromPem(
        authority.Issue(new NodeId(1), NodeCredentials.MakeKey(new NodeId(1)).Request));
}
