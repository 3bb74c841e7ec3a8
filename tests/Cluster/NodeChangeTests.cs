using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Nodes leave the cluster, and get new keys, while volumes are used.</summary>
public sealed class NodeChangeTests
{
    private const int Failure = 1;
    private const int Busy = 6;
    private const int TimedOut = 8;

    [Fact]
    public async Task ANodeIsDrainedAndRemoved()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            TestNode gamma = cluster.Gamma;
            await alpha.DoAsync(
                "volume", "create", "db", "--size", "64M", "--node", "alpha", "--node", "beta", "--node",
                "gamma");
            await alpha.DoAsync("volume", "create", "idle", "--size", "64M", "--node", "gamma");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            (await alpha.AskAsync("node", "remove", "gamma", "--yes")).Refused(Busy, "gamma");
            await alpha.DoAsync("node", "drain", "gamma");
            await load.GoOnAsync(100);
            await alpha.DoAsync("node", "remove", "gamma", "--yes");
            await load.GoOnAsync(100);
            await AssertIsStrangerAsync(alpha, gamma);

            // The writer's node can be drained once no client uses the volume there.
            (await cluster.Beta.AskAsync("node", "drain", "alpha")).Refused(Busy, "NBD clients");
            await load.PauseAsync();
            string token = await cluster.TokenAsync();
            await using TestCluster spare = await TestCluster.PrepareAsync(1);
            await spare.Alpha.DoAsync(
                "node", "join", token, "--address", spare.Alpha.Address, "--name", "zeta");
            await cluster.Beta.DoAsync("node", "drain", "alpha");
            JsonElement volume = (await cluster.Beta.VolumeAsync("db"))!.Value;
            string holder = volume.GetProperty("attachment").GetProperty("node").GetString()!;
            Assert.NotEqual("alpha", holder, StringComparer.Ordinal);
            load.Redirect(cluster.Nodes.Append(spare.Alpha).First(
                node => node.Name == holder && node != alpha).SocketOf("db"));
            load.Resume();
            await load.GoOnAsync(100);
            await cluster.Beta.DoAsync("node", "remove", "alpha", "--yes");
            await load.GoOnAsync(100);
            await AssertIsStrangerAsync(cluster.Beta, alpha);
            await load.FinishAsync();
            await cluster.Beta.DoAsync("volume", "detach", "db");
            await cluster.Beta.DoAsync("volume", "delete", "db", "--yes");
            await cluster.Beta.DoAsync("volume", "delete", "idle", "--yes");
        });
    }

    // Neither keeps the other waiting.
    [Fact]
    public async Task AVolumeIsDeletedThoughANodeIsGoneForGood()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M");
            await cluster.Gamma.KillAsync();
            (await cluster.Alpha.AskAsync("volume", "create", "other", "--size", "16M", "--node", "gamma"))
                .Refused(TimedOut, "gamma", "nothing was changed");
            (await cluster.Alpha.AskAsync("volume", "delete", "db", "--yes")).Refused(TimedOut, "gamma");
            await cluster.Alpha.DoAsync("node", "remove", "gamma", "--yes");
            await cluster.Alpha.DoAsync("volume", "delete", "db", "--yes");
            Assert.Empty((await cluster.Alpha.StatusAsync()).GetProperty("volumes").EnumerateArray());
        });
    }

    [Fact]
    public async Task EveryNodeGetsANewKey()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            foreach (TestNode node in cluster.Nodes)
            {
                string path = Path.Combine(node.Data, "node.pem");
                string before = await File.ReadAllTextAsync(path);
                await cluster.Beta.DoAsync("node", "rotate", node.Name);
                Assert.NotEqual(before, await File.ReadAllTextAsync(path), StringComparer.Ordinal);
                await load.GoOnAsync(50);
            }

            // The nodes reconnect with the new keys.
            foreach (TestNode node in cluster.Nodes)
            {
                await node.KillAsync();
                await node.StartAsync();
                await load.GoOnAsync(50);
                await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            }

            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Gamma, "db");
        });
    }

    // The node's daemon runs, but its peers refuse it, even after a restart.
    private static async Task AssertIsStrangerAsync(TestNode asked, TestNode removed)
    {
        JsonElement status = await asked.StatusAsync();
        Assert.DoesNotContain(status.GetProperty("nodes").EnumerateArray(),
            node => node.GetProperty("name").GetString() == removed.Name);
        await removed.KillAsync();
        await removed.StartAsync();
        (await removed.AskAsync("volume", "create", "mine", "--size", "16M")).Refused(
            Failure, "not in this cluster, or was removed");
        await Wait.UntilAsync(
            () => Task.FromResult(asked.ReadLog().Contains("was refused: node", StringComparison.Ordinal)),
            () => $"{asked.Name} does not tell whom it has refused");
    }
}
