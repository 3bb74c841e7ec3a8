using System.Globalization;
using System.Security.Cryptography.X509Certificates;
using Ublk.ControlPlane.Identity;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>An operator replaces the cluster's certificate authority.</summary>
public sealed class AuthorityTests
{
    [Fact]
    public async Task AfterAVotersDiskIsLostNoNodeTrustsItsAuthority()
    {
        await using TestCluster cluster =
            await TestCluster.StartAsync(4, set: node => node.Settings["remote"] = "on");
        using var workstation = new Workstation();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode lost) = (cluster.Alpha, cluster.Gamma);
            TestNode asked = cluster.Nodes[3];
            await alpha.DoAsync(
                "volume", "create", "db", "--size", "16M", "--node", "alpha", "--node", "beta");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db", 256);
            (await workstation.ImportAsync(await alpha.DoAsync("access", "create", "old", "--role", "read")))
                .Done();
            string stolen = Assert.Single(AuthoritiesOf(lost));

            await lost.KillAsync();
            await Wait.UntilAsync(
                async () => (await asked.AskAsync("cluster", "rotate")).Error.Contains("still trusted"),
                () => "a rotation does not miss the lost node");
            Assert.Contains(stolen, AuthoritiesOf(alpha), StringComparer.Ordinal);
            await asked.DoAsync("node", "remove", lost.Name, "--yes");
            await TestCluster.UntilVotersAsync(asked, 3);
            Assert.Contains("access old", (await asked.DoAsync("cluster", "rotate")).Output);

            TestNode[] left = [.. cluster.Nodes.Except([lost])];
            await UntilOneAuthorityAsync(left, stolen);
            (await workstation.RunAsync("--cluster old status")).Done();
            await Task.WhenAll(left.Select(node => node.RestartAsync(node.Program)));
            await load.GoOnAsync(200);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    [Fact]
    public async Task ARotationWaitsForANodeThatHasNotReadOfIt()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(4, isApart: true);
        await cluster.GuardAsync(async () =>
        {
            string[] former = AuthoritiesOf(cluster.Alpha);
            await cluster.BlockDeltasQuestionsAsync();
            Task rotation = cluster.Alpha.DoAsync("cluster", "rotate");
            await Wait.UntilAsync(
                () => rotation.IsCompleted || cluster.Nodes[3].ReadLog().Contains("is not from this cluster"),
                "delta refuses nobody");
            cluster.Network.BlockQuestions(3, isBlocked: false);
            await rotation;
            await UntilOneAuthorityAsync(cluster.Nodes, former);
        });
    }

    // The archive was made with 0.4 and libfaketime, on three nodes that serve db. The leader's clock was put
    // 13 years ahead until no node trusted the real authority; then it was corrected, and all were stopped.
    // The daemons run at the date of that stop, so that the certificates are as old as they were then.
    [Fact]
    public async Task AClusterThatAWrongClockHasLockedOutIsMended()
    {
        TimeSpan ahead = default;
        await using TestCluster cluster = await TestCluster.PrepareAsync(3, node =>
        {
            new StoredRelease("Incidents/wrong-clock").Install(node, "127.42.0");
            string stoppedAt = File.ReadAllText(Path.Combine(StoredRelease.DirectoryOf(node), "date"));
            ahead = DateTimeOffset.Parse(stoppedAt, CultureInfo.InvariantCulture) - DateTimeOffset.UtcNow;
            node.MoveClock(ahead);
            node.Program = [.. node.WithClock(), .. node.Program];
            Assert.True(LifeOfAuthority(node).IsAhead(DateTimeOffset.UtcNow + ahead));
        });
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await TestCluster.UntilInSyncAsync(alpha, "db");
            Assert.Equal(
                StoredRelease.ContentIn(StoredRelease.DirectoryOf(alpha))["db"],
                StoredContent.Of(await alpha.BytesAsync("db")));
            string[] former = AuthoritiesOf(alpha);
            await alpha.DoAsync("cluster", "rotate");
            await UntilOneAuthorityAsync(cluster.Nodes, former);
            Assert.False(LifeOfAuthority(alpha).IsAhead(DateTimeOffset.UtcNow + ahead));
        });
    }

    private static CertificateLife LifeOfAuthority(TestNode node)
    {
        using X509Certificate2 authority = X509Certificate2.CreateFromPem(LineOf(node));
        return CertificateLife.Of(authority);
    }

    private static string LineOf(TestNode node) => File.ReadAllText(Path.Combine(node.Data, "authority.pem"));

    private static string[] AuthoritiesOf(TestNode node) =>
        [.. AuthorityLine.TermsIn(LineOf(node)).Select(term => term.Key)];

    // Nodes store their authorities once a second, so their files may still be those from before a rotation.
    private static Task UntilOneAuthorityAsync(IReadOnlyList<TestNode> nodes, params string[] former) =>
        Wait.UntilAsync(
            () => nodes.All(node => AuthoritiesOf(node) is [var only] &&
                !former.Contains(only, StringComparer.Ordinal) && LineOf(node) == LineOf(nodes[0])),
            "a node trusts an old authority");
}
