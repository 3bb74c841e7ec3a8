using System.Text.Json;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>A node is taken out of service and comes back, while its volumes are in use.</summary>
public sealed class MaintenanceTests
{
    private const int Busy = 6;

    [Fact]
    public async Task TheLeaderIsMaintained()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode node = await cluster.LeaderAsync();
            string leader = node.Name;
            TestNode asked = cluster.Nodes.First(one => one != node);
            await node.ServeAsync("busy");
            await node.ServeAsync("free");
            await using (BlockLoad user = await BlockLoad.StartAsync(node.SocketOf("busy"), "busy"))
            {
                (await asked.AskAsync("node", "maintain", node.Name))
                    .Refused(Busy, $"volume busy stays on node {node.Name}", "then repeat the command");
                Assert.NotEqual(node.Name, await HostOfAsync(asked, "free"), StringComparer.Ordinal);
                await user.FinishAsync();
            }

            await asked.DoAsync("upgrade", "plan", "--node", node.Name, "--wait");
            Assert.Contains("can be stopped", (await asked.DoAsync("node", "maintain", node.Name)).Output);
            Assert.NotEqual(node.Name, await HostOfAsync(asked, "busy"), StringComparer.Ordinal);
            string? holder = await HostOfAsync(asked, "free");
            TestNode host = cluster.Nodes.First(one => one != node && one.Name == holder);
            (await asked.AskAsync("node", "maintain", asked.Name)).Refused(
                Busy, "lose its majority", "volume busy would lose its quorum", "is in maintenance");
            (await asked.AskAsync("node", "uncordon", node.Name)).Refused(Busy, "--end");

            await using BlockLoad load = await BlockLoad.StartAsync(host.SocketOf("free"), "free");
            await node.TerminateAsync();
            await load.GoOnAsync(200);
            await TestCluster.UntilAsync(
                asked, status => status.Member("leader")?.GetString() is { } now && now != leader, "is led");
            Assert.Contains("maintenance, no answer", (await asked.DoAsync("status")).Output);
            await asked.TellsAsync("busy", "replica-node-maintained");
            Assert.Equal(Busy, (await asked.AskAsync("upgrade", "plan")).Code);

            await node.StartAsync();
            JsonElement ended = (await asked.DoAsync("node", "maintain", node.Name, "--end", "--json")).Json;
            Assert.Equal("active", ended.GetProperty("standing").GetString());
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(host, "free");
        });
    }

    // Of two nodes that are away, the one without maintenance left later, and is given up first.
    [Fact]
    [Trait("Kind", "Delivery")]
    public async Task AReplicaOfANodeInMaintenanceIsNotRebuilt()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 5, set: node => node.Settings["rebuild"] = "1m");
        await cluster.GuardAsync(async () =>
        {
            (TestNode host, TestNode kept, TestNode lost) =
                (cluster.Alpha, cluster.Nodes[3], cluster.Nodes[4]);
            await host.DoAsync("node", "cordon", "gamma");
            await host.DoAsync("node", "cordon", lost.Name);
            await host.ServeAsync("kept");
            await host.DoAsync("node", "uncordon", lost.Name);
            await host.DoAsync("node", "maintain", kept.Name);
            await host.ServeAsync("lost");
            await host.DoAsync("node", "uncordon", "gamma");
            await kept.KillAsync();
            await lost.KillAsync();
            await TestCluster.UntilVolumeAsync(
                host, "lost", volume => !TestCluster.HoldersOf(volume).Contains(lost.Name), "is rebuilt");
            Assert.Equal(
                ["alpha", "beta", kept.Name],
                TestCluster.HoldersOf((await host.VolumeAsync("kept"))!.Value).Order(StringComparer.Ordinal),
                StringComparer.Ordinal);
        });
    }

    private static async Task<string?> HostOfAsync(TestNode asked, string volume) =>
        (await asked.VolumeAsync(volume))!.Value.GetProperty("attachment").GetProperty("node").GetString();
}
