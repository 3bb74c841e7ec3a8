using System.Text.Json;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The cluster's metadata is unavailable, because two of its three nodes are down.</summary>
public sealed class MetadataTests
{
    public static TheoryData<string> Ends() => ["freeze", "kill"];

    [Theory]
    [MemberData(nameof(Ends))]
    public async Task VolumesGoOnWithoutTheMetadata(string end)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "single", "--size", "64M", "--node", "alpha");
            await alpha.DoAsync("volume", "create", "any", "--size", "64M", "--quorum", "1");
            await alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await alpha.DoAsync("volume", "create", "idle", "--size", "64M");
            foreach (string volume in (string[])["single", "any", "db"])
            {
                await alpha.DoAsync("volume", "attach", volume, "--nbd");
            }

            await using BlockLoad single = await BlockLoad.StartAsync(
                alpha.SocketOf("single"), "single", 512);
            await using BlockLoad any = await BlockLoad.StartAsync(alpha.SocketOf("any"), "any", 512);
            await using BlockLoad quorum = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db", 512);
            await AwayAsync(cluster, end);
            await single.GoOnAsync(200);
            await any.GoOnAsync(200);
            await AssertStandsStillAsync(quorum);
            await AssertAnswersAsync(alpha);
            await AssertRefusesAsync(alpha);
            await single.GoOnAsync(200);
            await BackAsync(cluster, end);
            await quorum.GoOnAsync(200);
            await alpha.DoAsync("volume", "resize", "single", "96M");
            foreach (BlockLoad load in (BlockLoad[])[single, any, quorum])
            {
                await load.FinishAsync();
            }

            foreach (string volume in (string[])["single", "any", "db"])
            {
                await cluster.DetachAndCompareAsync(alpha, volume);
            }
        });
    }

    [Fact]
    public async Task ANodeThatStartsAloneServesWhatItCan()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "single", "--size", "64M", "--node", "alpha");
            await alpha.DoAsync("volume", "attach", "single", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("single"), "single", 512);
            await AwayAsync(cluster, "kill");
            await alpha.KillAsync();
            alpha.Launch();
            await load.GoOnAsync(200);
            await AssertAnswersAsync(alpha);
            await BackAsync(cluster, "kill");
            await load.GoOnAsync(200);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "single");
        });
    }

    private static async Task AwayAsync(TestCluster cluster, string end)
    {
        foreach (TestNode node in cluster.Nodes.Skip(1))
        {
            if (end == "kill")
            {
                await node.KillAsync();
            }
            else
            {
                node.Freeze();
            }
        }
    }

    private static async Task BackAsync(TestCluster cluster, string end)
    {
        foreach (TestNode node in cluster.Nodes.Skip(1))
        {
            if (end == "kill")
            {
                await node.StartAsync();
            }
            else
            {
                node.Thaw();
            }
        }
    }

    // The volume has no quorum, so requests neither complete nor fail.
    private static async Task AssertStandsStillAsync(BlockLoad load)
    {
        long before = -1;
        await Wait.UntilAsync(
            async () =>
            {
                long last = before;
                before = load.Operations;
                await Task.Delay(TimeSpan.FromSeconds(1));
                return last == before;
            },
            () => "a volume goes on without a quorum");
        Assert.Equal(0, load.Errors);
    }

    private static async Task AssertAnswersAsync(TestNode node)
    {
        JsonElement status = (await node.DoAsync("status", "--json")).Json;
        Assert.Equal(3, status.GetProperty("nodes").GetArrayLength());
        Assert.Contains("single", (await node.DoAsync("volume", "list")).Output);
        Assert.Contains("single", (await node.DoAsync("volume", "explain", "single")).Output);
        Assert.Contains("beta", (await node.DoAsync("node", "list")).Output);
    }

    private static async Task AssertRefusesAsync(TestNode node)
    {
        string[][] changes =
        [
            ["volume", "create", "other", "--size", "16M"],
            ["volume", "resize", "single", "96M"],
            ["volume", "attach", "idle", "--nbd"],
            ["node", "cordon", "beta"],
        ];
        Outcome[] outcomes = await Task.WhenAll(changes.Select(node.AskAsync));
        Assert.All(outcomes, outcome => outcome.Refused(outcome.Code == 0 ? -1 : outcome.Code, "metadata"));
    }
}
