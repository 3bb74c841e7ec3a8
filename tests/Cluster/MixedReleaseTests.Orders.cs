using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <content>Rolling upgrades and downgrades of a cluster in use.</content>
public sealed partial class MixedReleaseTests
{
    // L is the metadata leader, H the volume's host, and R a node that has only a replica.
    private static readonly string[] s_orders = ["RHL", "RLH", "HRL", "HLR", "LRH", "LHR"];

    [Theory]
    [MemberData(nameof(Releases))]
    public Task AClusterIsUpgradedAndDowngraded(string release) =>
        RollAsync(release, [s_orders[0]], failsOver: true);

    [Theory]
    [Trait("Kind", "Delivery")]
    [MemberData(nameof(Releases))]
    public Task EveryOrderOfRestartsWorksBothWays(string release) =>
        RollAsync(release, s_orders[1..], failsOver: false);

    private static async Task RollAsync(string release, string[] orders, bool failsOver)
    {
        string[] released = await ReleasedProgram.CommandAsync(release);
        await using TestCluster cluster = await TestCluster.StartAsync(set: node => node.Program = released);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Beta;
            await host.ServeAsync("db", "--checksums");
            string[] identities = IdentitiesOf(cluster);
            await using BlockLoad load = await BlockLoad.StartAsync(host.SocketOf("db"), "db");
            foreach (string order in orders)
            {
                await RestartAllAsync(cluster, host, load, order, Qublk.Command);
                await RestartAllAsync(cluster, host, load, order, released);
            }

            if (failsOver)
            {
                host = await FailOverBothWaysAsync(cluster, host, load);
            }

            await load.FinishAsync();
            Assert.Equal(identities, IdentitiesOf(cluster));
            await cluster.DetachAndCompareAsync(host, "db");
        });
    }

    private static async Task RestartAllAsync(
        TestCluster cluster, TestNode host, BlockLoad load, string order, string[] program)
    {
        await TestCluster.UntilInSyncAsync(host, "db");
        TestNode leader = await LeaderAsync(cluster, node => node != host);
        TestNode plain = cluster.Nodes.Single(node => node != host && node != leader);
        foreach (char role in order)
        {
            TestNode node = role switch
            {
                'L' => leader,
                'H' => host,
                _ => plain,
            };
            await UntilSafeAsync(cluster, host, node);
            await node.RestartAsync(program);
            await load.GoOnAsync(100);
        }
    }

    // Waits as an operator would, and checks what the plan says of the versions.
    private static async Task UntilSafeAsync(TestCluster cluster, TestNode host, TestNode next)
    {
        if (cluster.Nodes.FirstOrDefault(node => !node.IsReleased()) is not { } asked)
        {
            await TestCluster.UntilInSyncAsync(host, "db");
            return;
        }

        JsonElement plan = default;
        await Wait.UntilAsync(
            async () => (plan = await asked.GetAsync("upgrade")).GetProperty("restarts").EnumerateArray().Any(
                one => one.GetProperty("node").GetString() == next.Name &&
                    one.GetProperty("isSafe").GetBoolean()),
            () => $"a restart of {next.Name} does not become safe: {plan}");
        string[] old = [.. cluster.Nodes.Where(node => node.IsReleased()).Select(node => node.Name)];
        int level = ReleasedProgram.Names
            .Where(release => cluster.Nodes.Any(node => node.Program[^1].Contains(release)))
            .Select(ReleasedProgram.LevelOf).FirstOrDefault();
        Assert.All(plan.GetProperty("abilities").EnumerateArray(), ability => Assert.Equal(
            ability.GetProperty("level").GetInt32() > level ? old : [],
            ability.GetProperty("heldBackBy").EnumerateArray().Select(name => name.GetString()),
            StringComparer.Ordinal));
        Assert.True(old.Length == 0 || old.Contains(plan.GetProperty("next").GetString()), $"{plan}");
        Assert.Equal("leader", plan.GetProperty("restarts")[2].GetProperty("role").GetString());
    }

    // From the released host to an upgraded node, and back: the third node is cordoned.
    private static async Task<TestNode> FailOverBothWaysAsync(
        TestCluster cluster, TestNode host, BlockLoad load)
    {
        await UntilSafeAsync(cluster, host, cluster.Alpha);
        await cluster.Alpha.RestartAsync(Qublk.Command);
        await host.DoAsync("node", "cordon", "gamma");
        await host.DoAsync("volume", "set", "db", "--failover", "auto");
        foreach (TestNode next in new[] { cluster.Alpha, host })
        {
            await UntilSafeAsync(cluster, host, host);
            await host.KillAsync();
            await TestCluster.UntilServedAsync(cluster.Gamma, "db", next);
            load.Redirect(next.SocketOf("db"));
            await load.GoOnAsync(200);
            await host.StartAsync();
            host = next;
        }

        return host;
    }

    private static string[] IdentitiesOf(TestCluster cluster) =>
        [.. cluster.Nodes.Select(node => File.ReadAllText(Path.Combine(node.Data, "node.json")))];
}
