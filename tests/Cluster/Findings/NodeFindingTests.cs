using System.Text.RegularExpressions;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>Findings caused by operators' choices, and by nodes that die.</summary>
public sealed class NodeFindingTests
{
    private static readonly string[] s_pair = ["--node", "alpha", "--node", "gamma"];

    [Fact]
    public void EveryFindingIsAwaitedOfARealCluster()
    {
        string codes = string.Concat(Directory
            .EnumerateFiles(Path.Combine(Checkout.Root, "src/ControlPlane/Explain"), "FindingCode*.cs")
            .Select(File.ReadAllText));
        string waits = string.Concat(Directory
            .EnumerateFiles(Path.Combine(Checkout.Root, "tests/Cluster"), "*.cs", SearchOption.AllDirectories)
            .SelectMany(path => Regex.Matches(File.ReadAllText(path), @"\.(Tells|Finding)Async\([^)]*")));
        MatchCollection all = Regex.Matches(codes, "\"[a-z-]+\"");
        Assert.NotEmpty(all);

        // ClusterFindingTests await the first, which takes a day, and ReplicaFindingTests the third, which
        // takes a later release. FailedLogTests and ServiceTests read the others in their own ways.
        Assert.Equal(
            [
                "\"maintenance-forgotten\"", "\"metadata-voter-failed\"", "\"replica-unknown\"",
                "\"service-running\"",
            ],
            all.Select(code => code.Value).Where(code => !waits.Contains(code, StringComparison.Ordinal))
                .Order(StringComparer.Ordinal),
            StringComparer.Ordinal);
    }

    [Fact]
    public async Task RiskySettingsAndNodeChangesProduceFindings()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.CreateAsync("one", "--replicas", "1");
            await alpha.TellsAsync("one", "detached", "single-replica", "single-acknowledgement-volatile");
            await alpha.CreateAsync("any", "--replicas", "2", "--quorum", "1");
            await alpha.TellsAsync("any", "single-acknowledgement");
            await alpha.ServeAsync("all", "--quorum", "3");
            await alpha.TellsAsync("all", "healthy", "tolerates-no-loss");
            await cluster.FollowAsync("all", "tolerates-no-loss");
            await alpha.DoAsync("volume", "share", "all", "beta");
            await alpha.TellsAsync("all", "shared");
            await alpha.DoAsync("volume", "unshare", "all", "beta");
            await cluster.FollowAsync("one", "detached");
            await cluster.FollowAsync("one", "single-replica");
            await alpha.TellsAsync("new", "creating").WhileRepeatingAsync(async () =>
            {
                await alpha.CreateAsync("new");
                await alpha.DoAsync("volume", "delete", "new", "--yes");
            });

            // The cluster attaches a volume for the time of a change.
            int size = 64;
            await alpha.TellsAsync("any", "no-frontend", "configuration-not-in-force").WhileRepeatingAsync(
                () => alpha.DoAsync("volume", "resize", "any", $"{++size}M"));

            await alpha.DoAsync("node", "set", "alpha", "--domain", "rack");
            await alpha.DoAsync("node", "set", "beta", "--domain", "rack");
            await alpha.DoAsync("node", "cordon", "alpha");
            await alpha.TellsAsync(
                "all", "shared-failure-domain", "replica-node-cordoned", "attached-on-leaving-node");
            await alpha.AskAsync("node", "drain", "gamma"); // Its replica has nowhere to go.
            await alpha.TellsAsync("all", "replica-node-draining");
            await cluster.FollowAsync("all", "attached-on-leaving-node");
        });
    }

    [Fact]
    public async Task ANodeWithReplicasDies()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db");
            await alpha.ServeAsync("waits", s_pair);
            await alpha.ServeAsync("fails", [.. s_pair, "--on-quorum-loss", "error"]);
            await alpha.CreateAsync("idle");
            await alpha.CreateAsync("pair", s_pair);

            await cluster.Gamma.KillAsync();
            await alpha.TellsAsync(
                "db", "replica-node-silent", "quorum-just-met", "metadata-one-loss-from-stopping");
            await alpha.TellsAsync("waits", "quorum-lost-suspended");
            await alpha.TellsAsync("fails", "quorum-lost-failing");
            await alpha.TellsAsync("idle", "detached-degraded");
            await alpha.TellsAsync("pair", "detached-too-few-replicas");

            _ = alpha.AskAsync("volume", "set", "fails", "--quorum", "1"); // Waits for the dead node.
            await alpha.TellsAsync("fails", "change-stuck");
            await alpha.AskAsync("volume", "delete", "idle", "--yes");
            await alpha.TellsAsync("idle", "deleting");

            Assert.Contains(
                "-> on node gamma: systemctl start qublk\n",
                (await alpha.DoAsync("volume", "explain", "waits")).Output);
            await cluster.FollowAsync("waits", "quorum-lost-suspended");
        });
    }

    [Fact]
    public async Task AHostDies()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await cluster.Gamma.ServeAsync("db");
            await cluster.Gamma.ServeAsync("pair", s_pair);
            await cluster.Gamma.KillAsync();
            await alpha.TellsAsync("db", "takeover-possible", "failover-manual");
            await alpha.TellsAsync("pair", "takeover-impossible");
            await alpha.DoAsync("node", "cordon", "alpha");
            await alpha.DoAsync("node", "cordon", "beta");
            await alpha.TellsAsync("db", "attached-node-silent");
            await alpha.DoAsync("node", "uncordon", "beta");
            await cluster.FollowAsync("db", "takeover-possible");
            await cluster.FollowAsync("pair", "failover-manual");
        });
    }

    [Fact]
    public async Task AnUnrenewedCertificateProducesFindings()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(
            4, set: node => node.Settings["certificates"] = "1m");
        await cluster.GuardAsync(async () =>
        {
            TestNode delta = cluster.Nodes[3];
            await delta.ServeAsync("db");
            await delta.TellsAsync("db", "node-certificate-expires");
            await Task.WhenAll(cluster.Nodes.Take(3).Select(node => node.KillAsync()));
            await delta.TellsAsync(
                "db", "metadata-no-leader", "node-certificate-not-renewed", "node-certificate-expired");
        });
    }
}
