using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Drills;

/// <summary>'drill plan' says what happens when the node is really killed.</summary>
[Trait("Kind", "Long")]
public sealed class PlanTests
{
    // The connection to its replica stays open, so the writer of an idle volume takes that for in sync.
    [Fact]
    public async Task ThePlanDoesNotCountOnADaemonThatHangs()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            cluster.Gamma.Freeze();
            Outcome? plan = null;
            await Wait.UntilAsync(
                async () =>
                    (plan = await cluster.Alpha.AskAsync("drill", "plan", "--without", "beta")).Code == 10,
                () => plan!.Text);
            Assert.Contains("volume db stops", plan!.Output);
        });
    }

    [Theory]
    [InlineData("alpha")]
    [InlineData("beta")]
    [InlineData("gamma")]
    public async Task ThePlanComesTrue(string name)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode lost = cluster.Nodes.First(node => node.Name == name);
            TestNode[] left = [.. cluster.Nodes.Where(node => node != lost)];
            (string Volume, TestNode Host, string Outcome, string[] Options)[] volumes =
            [
                ("auto", lost, "fails-over", ["--failover", "auto"]),
                ("manual", lost, "stops", []),
                ("strict", lost, "stops", ["--failover", "auto", "--quorum", "3"]),
                ("away", left[0], "stays-writable", []),
                ("all", left[0], "stops", ["--quorum", "3"]),
            ];
            foreach ((string volume, TestNode host, _, string[] options) in volumes)
            {
                await host.DoAsync(["volume", "create", volume, "--size", "16M", .. options]);
                await host.DoAsync("volume", "attach", volume, "--nbd");
                await TestCluster.UntilInSyncAsync(host, volume);
            }

            Outcome plan = await left[1].AskAsync("drill", "plan", "--without", name, "--json");
            Assert.True(plan.Code == 10, plan.Text);
            JsonElement[] fates =
                [.. plan.Json.GetProperty("losses")[0].GetProperty("volumes").EnumerateArray()];
            JsonElement FateOf(string volume) =>
                fates.Single(one => one.GetProperty("volume").GetString() == volume);
            Assert.Equal(["manual"], fates.Where(one => one.TryGetProperty("needsTakeover", out _))
                .Select(one => one.GetProperty("volume").GetString()), StringComparer.Ordinal);
            await lost.KillAsync();
            TestNode next = await cluster.NextHostAsync("auto", lost);
            Assert.Equal(FateOf("auto").GetProperty("nextNode").GetString(), next.Name);
            await Task.WhenAll(volumes.Select(async one =>
            {
                Assert.Equal(one.Outcome, FateOf(one.Volume).GetProperty("outcome").GetString());

                // The time can only hide a write that must not happen.
                TimeSpan limit = one.Outcome == "stops" ? TimeSpan.FromSeconds(5) : Wait.Limit;
                bool[] writes = await Task.WhenAll(left.Select(node => WritesAsync(node, one.Volume, limit)));
                Assert.Equal(one.Outcome == "stops" ? 0 : 1, writes.Count(written => written));
            }));
        });
    }

    [Fact]
    public async Task TwoNodesCannotFailOverAndThreeCan()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(strangers: 1);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M", "--failover", "auto");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            Outcome plan = await cluster.Beta.AskAsync("drill", "plan");
            Assert.True(plan.Code == 10 && plan.Output.Contains("no majority"), plan.Text);
            (await cluster.Beta.AskAsync("drill", "plan", "--without", "omega")).Refused(5, "no node omega");
            await cluster.Gamma.DoAsync(
                "node", "join", await cluster.TokenAsync(), "--address", cluster.Gamma.Address,
                "--name", "gamma");
            await cluster.Alpha.DoAsync("volume", "add-replica", "db");
            await Wait.UntilAsync(
                async () => (plan = await cluster.Beta.AskAsync("drill", "plan")).Code == 0, () => plan.Text);
        });
    }

    private static async Task<bool> WritesAsync(TestNode node, string volume, TimeSpan limit)
    {
        try
        {
            using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf(volume), volume, default);
            return await client.WriteAsync(0, new byte[4096], isFua: true).WaitAsync(limit) == 0;
        }
        catch (Exception failure) when (failure is IOException or TimeoutException)
        {
            return false;
        }
    }
}
