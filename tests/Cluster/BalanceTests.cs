using System.Text.Json;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Replicas move to nodes that are less full while their volumes are in use.</summary>
public sealed class BalanceTests
{
    private const int VolumeMebibytes = 48;
    private const int DiskMebibytes = 320;
    private const long LoadBytes = 8 << 20;
    private static readonly string[] s_volumes = ["one", "two", "three", "four"];

    [Fact]
    public async Task ANodeThatJoinsGetsItsPart()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 4, strangers: 1, diskMebibytes: DiskMebibytes);
        await cluster.GuardAsync(async () =>
        {
            foreach (string volume in s_volumes)
            {
                await cluster.Alpha.DoAsync("volume", "create", volume, "--size", $"{VolumeMebibytes}M");
                await cluster.Alpha.DoAsync("volume", "attach", volume, "--nbd");
                await FillAsync(cluster.Alpha, volume);
            }

            Assert.Empty(await PlanAsync(cluster.Alpha));
            TestNode delta = cluster.Nodes[3];
            await delta.DoAsync(
                "node", "join", await cluster.TokenAsync(), "--address", delta.Address, "--name", delta.Name);
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("one"), "one");
            JsonElement[] moves = await PlanAsync(cluster.Beta);
            Assert.Equal(3, moves.Length);
            Assert.All(moves, move => Assert.Equal(delta.Name, move.GetProperty("to").GetString()));
            await cluster.Beta.DoAsync("node", "balance");
            await load.GoOnAsync(100);
            Assert.Empty(await PlanAsync(cluster.Gamma));

            string[] there = [.. (await cluster.Alpha.StatusAsync()).GetProperty("volumes").EnumerateArray()
                .Where(volume => NodesOf(volume).Contains(delta.Name))
                .Select(volume => volume.GetProperty("name").GetString()!)];
            Assert.Equivalent(
                moves.Select(move => move.GetProperty("volume").GetString()!), there, strict: true);
            await load.FinishAsync();
            foreach (string volume in s_volumes)
            {
                await cluster.DetachAndCompareAsync(cluster.Alpha, volume);
            }
        });
    }

    private static HashSet<string> NodesOf(JsonElement volume)
    {
        HashSet<string> nodes = [.. TestCluster.HoldersOf(volume)];
        Assert.Equal(3, nodes.Count);
        return nodes;
    }

    private static async Task<JsonElement[]> PlanAsync(TestNode node) =>
        [.. (await node.DoAsync("node", "balance", "--plan", "--json")).Json.EnumerateArray()];

    // Images use no space until they hold data. The load needs zeros in its own range.
    private static async Task FillAsync(TestNode node, string volume)
    {
        byte[] data = new byte[1 << 20];
        Array.Fill(data, (byte)1);
        using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf(volume), volume, default);
        for (long offset = LoadBytes; offset < client.SizeBytes; offset += data.Length)
        {
            Assert.Equal(0u, await client.WriteAsync(offset, data, isFua: false));
        }
    }
}
