using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>One node of three goes away while the volume is used.</summary>
public sealed class NodeLossTests
{
    public static TheoryData<string> Ends() => ["kill", "terminate", "freeze"];

    [Theory]
    [MemberData(nameof(Ends))]
    public async Task EachNodeGoesAwayAndComesBack(string end)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster);
            foreach (TestNode node in cluster.Nodes.Reverse())
            {
                await AwayAsync(cluster, node, end, load);
                await load.GoOnAsync(200);
                await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            }

            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Beta, "db");
        });
    }

    [Fact]
    public async Task AVolumeIsTakenOverFromANodeThatIsGone()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster);
            await cluster.Alpha.KillAsync();
            string[] attach = ["volume", "attach", "db", "--nbd"];
            (await cluster.Beta.AskAsync(attach)).Refused(6, "alpha", "--takeover");
            (await cluster.Beta.AskAsync([.. attach, "--takeover"])).Refused(2, "--yes");
            await cluster.Beta.DoAsync([.. attach, "--takeover", "--yes"]);
            load.Redirect(cluster.Beta.SocketOf("db"));
            await load.GoOnAsync(300);
            await cluster.Alpha.StartAsync();
            await TestCluster.UntilServedAsync(cluster.Alpha, "db", cluster.Beta);
            await TestCluster.UntilInSyncAsync(cluster.Beta, "db");
            await load.GoOnAsync(100);
            await Assert.ThrowsAnyAsync<IOException>(
                () => NbdClient.ConnectAsync(cluster.Alpha.SocketOf("db"), "db", default));
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Gamma, "db");
        });
    }

    [Fact]
    public async Task AVolumeIsTakenOverFromANodeThatStandsStill()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster);
            using NbdClient old = await NbdClient.ConnectAsync(cluster.Alpha.SocketOf("db"), "db", default);
            cluster.Alpha.Freeze();
            Task<uint> write = old.WriteAsync(32 << 20, new BlockRecord(1).Fill(77), isFua: false);
            await cluster.Beta.DoAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes");
            load.Redirect(cluster.Beta.SocketOf("db"));
            await load.GoOnAsync(300);
            cluster.Alpha.Thaw();
            await NbdRequests.FailsAsync(write);
            await NbdRequests.FailsAsync(old.ReadAsync(0, new byte[4096]));
            await Wait.UntilAsync(
                () => Task.FromResult(cluster.Alpha.ReadLog().Contains(
                    "volume db is attached to node beta now", StringComparison.Ordinal)),
                () => "alpha does not say who has the volume");
            await TestCluster.UntilServedAsync(cluster.Alpha, "db", cluster.Beta);
            await TestCluster.UntilInSyncAsync(cluster.Beta, "db");
            await load.GoOnAsync(100);
            await load.FinishAsync();

            // The old writer's pending requests were applied nowhere.
            string now = cluster.Beta.SocketOf("db");
            using (NbdClient client = await NbdClient.ConnectAsync(now, "db", default))
            {
                byte[] bytes = new byte[BlockRecord.Bytes];
                Assert.Equal(0u, await client.ReadAsync(32 << 20, bytes));
                Assert.DoesNotContain(bytes, one => one != 0);
            }

            await cluster.DetachAndCompareAsync(cluster.Gamma, "db");
        });
    }

    [Fact]
    public async Task ANodeIsCutOffFromTheOthers()
    {
        if (!Signals.IsRoot)
        {
            Assert.Skip("network namespaces need root");
        }

        await using TestCluster cluster = await TestCluster.StartAsync(isApart: true);
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster);

            // Cut off a node that only has a replica.
            cluster.Network.Plug(2, isIn: false);
            await load.GoOnAsync(300);
            await cluster.UntilMissedAsync(cluster.Gamma);
            cluster.Network.Plug(2, isIn: true);
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");

            // Cut off the writer for a while: requests stall, and none fails.
            cluster.Network.Plug(0, isIn: false);
            await Task.WhenAll(Task.Delay(Fault.CutOff.Lasts), cluster.UntilMissedAsync(cluster.Alpha));
            cluster.Network.Plug(0, isIn: true);
            await load.GoOnAsync(200);
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");

            // Cut off the writer until another node has taken over.
            using NbdClient old = await NbdClient.ConnectAsync(cluster.Alpha.SocketOf("db"), "db", default);
            cluster.Network.Plug(0, isIn: false);
            Task<uint> write = old.WriteAsync(32 << 20, new BlockRecord(1).Fill(77), isFua: false);
            await cluster.Beta.DoAsync("volume", "attach", "db", "--nbd", "--takeover", "--yes");
            load.Redirect(cluster.Beta.SocketOf("db"));
            await load.GoOnAsync(300);
            Assert.False(write.IsCompletedSuccessfully && await write == 0, "two writers");
            cluster.Network.Plug(0, isIn: true);
            await NbdRequests.FailsAsync(write);
            await TestCluster.UntilServedAsync(cluster.Alpha, "db", cluster.Beta);
            await TestCluster.UntilInSyncAsync(cluster.Beta, "db");
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Gamma, "db");
        });
    }

    private static async Task<BlockLoad> BeginAsync(TestCluster cluster)
    {
        await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
        await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
        return await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
    }

    private static async Task AwayAsync(TestCluster cluster, TestNode node, string end, BlockLoad load)
    {
        switch (end)
        {
            case "kill":
                await node.KillAsync();
                break;
            case "terminate":
                await node.TerminateAsync();
                break;
            default:
                node.Freeze();
                await Task.WhenAll(Task.Delay(Fault.Freeze.Lasts), cluster.UntilMissedAsync(node));
                break;
        }

        if (node != cluster.Alpha)
        {
            await load.GoOnAsync(200);
        }

        if (end == "freeze")
        {
            node.Thaw();
        }
        else
        {
            await node.StartAsync();
        }
    }
}
