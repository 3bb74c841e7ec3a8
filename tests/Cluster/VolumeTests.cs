using System.Text.Json;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>What can be done with a volume while it is used.</summary>
public sealed class VolumeTests
{
    private const int Usage = 2;
    private const int NotFound = 5;
    private const int Busy = 6;

    [Fact]
    public async Task AVolumeIsChangedWhileItIsUsed()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await CreateAndLookAsync(alpha);
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            (await alpha.AskAsync("volume", "delete", "db", "--yes")).Refused(Busy, "attached", "detach");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await ChangeAsync(cluster, load);
            await load.FinishAsync();
            using (NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default))
            {
                Assert.Equal(128 << 20, client.SizeBytes);
                (await alpha.AskAsync("volume", "detach", "db")).Refused(Busy, "NBD clients", "--force");
            }

            IReadOnlyList<string> images = cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value);
            await cluster.DetachAndCompareAsync(alpha, "db");
            (await alpha.AskAsync("volume", "delete", "db")).Refused(Usage, "--yes");
            Assert.All(images, image => Assert.True(File.Exists(image), image));
            await alpha.DoAsync("volume", "delete", "db", "--yes");
            Assert.All(images, image => Assert.False(File.Exists(image), image));
            (await alpha.AskAsync("volume", "show", "db")).Refused(NotFound, "no volume db");
            Assert.All(cluster.Nodes, node => Assert.Equal(
                Directory.GetDirectories(node.FolderOf(null), ".run-*"),
                Directory.GetFileSystemEntries(node.FolderOf(null))));
        });
    }

    [Fact]
    public async Task AVolumeMovesFromNodeToNode()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M", "--checksums");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            (await cluster.Beta.AskAsync("volume", "move", "db", "beta")).Refused(Busy, "NBD clients");
            await load.GoOnAsync(50);
            TestNode from = cluster.Alpha;
            foreach (TestNode to in (TestNode[])[cluster.Beta, cluster.Gamma, cluster.Alpha])
            {
                await load.PauseAsync();
                await cluster.Beta.DoAsync("volume", "move", "db", to.Name);
                Assert.False(File.Exists(from.SocketOf("db")), $"{from.Name} listens still");
                load.Redirect(to.SocketOf("db"));
                load.Resume();
                await load.GoOnAsync(200);
                from = to;
            }

            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Gamma, "db");

            // After a forced detach the clients get errors, and the volume attaches again intact.
            await cluster.Beta.DoAsync("volume", "attach", "db", "--nbd");
            string socket = cluster.Beta.SocketOf("db");
            using (NbdClient client = await NbdClient.ConnectAsync(socket, "db", default))
            {
                (await cluster.Alpha.AskAsync("volume", "detach", "db", "--force")).Refused(Usage, "--yes");
                Assert.Equal(0u, await client.FlushAsync());
                await cluster.Alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
                await Assert.ThrowsAnyAsync<IOException>(client.FlushAsync);
            }

            await cluster.Gamma.DoAsync("volume", "attach", "db", "--nbd");
            await cluster.Gamma.DoAsync("volume", "scrub", "db");
            await cluster.DetachAndCompareAsync(cluster.Gamma, "db");
        });
    }

    private static async Task CreateAndLookAsync(TestNode alpha)
    {
        await alpha.DoAsync("volume", "create", "db", "--size", "64M", "--replicas", "3");
        JsonElement volume = (await alpha.DoAsync("volume", "show", "db", "--json")).Json;
        Assert.Equal(64 << 20, volume.GetProperty("sizeBytes").GetInt64());
        Assert.Equal(2, volume.GetProperty("writeQuorum").GetInt32());
        Assert.Equal(3, volume.GetProperty("replicas").GetArrayLength());
        JsonElement list = (await alpha.DoAsync("volume", "list", "--json")).Json;
        Assert.Equal("db", Assert.Single(list.EnumerateArray()).GetProperty("name").GetString());
        Assert.Contains("db", (await alpha.DoAsync("volume", "explain", "db")).Output);
    }

    // Each change runs with requests in flight, and some requests complete between changes.
    private static async Task ChangeAsync(TestCluster cluster, BlockLoad load)
    {
        TestNode alpha = cluster.Alpha;
        string spare = (await NodesOfAsync(alpha)) is { } taken
            ? cluster.Nodes.First(node => !taken.Contains(node.Name)).Name : "";
        string[][] changes =
        [
            ["resize", "db", "96M"],
            ["scrub", "db"],
            ["set", "db", "--quorum", "3"],
            ["set", "db", "--ack", "durable", "--on-quorum-loss", "error"],
            ["set", "db", "--quorum", "2", "--ack", "applied", "--on-quorum-loss", "suspend"],
            ["add-replica", "db", "--node", spare],
            ["remove-replica", "db", "2", "--yes"],
            ["replace-replica", "db", "3"],
            ["replace-replica", "db", "1"], // The replica on the writer's node.
            ["resize", "db", "128M"],
            ["scrub", "db"],
        ];
        foreach (string[] change in changes)
        {
            await alpha.DoAsync(["volume", .. change]);
            await load.GoOnAsync(50);
        }

        JsonElement volume = (await alpha.VolumeAsync("db"))!.Value;
        Assert.Equal(128 << 20, volume.GetProperty("sizeBytes").GetInt64());
        Assert.Equal(2, volume.GetProperty("writeQuorum").GetInt32());
        Assert.Equal([4u, 5u, 6u], volume.GetProperty("replicas").EnumerateArray()
            .Select(replica => replica.GetProperty("id").GetUInt32()).Order());
        string[] holders = await NodesOfAsync(alpha);
        Assert.Contains(spare, holders, StringComparer.Ordinal);
        Assert.DoesNotContain(alpha.Name, holders, StringComparer.Ordinal);
    }

    private static async Task<string[]> NodesOfAsync(TestNode node) =>
    [
        .. (await node.VolumeAsync("db"))!.Value.GetProperty("replicas").EnumerateArray()
            .Select(replica => replica.GetProperty("node").GetString()!),
    ];
}
