using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>The cluster rebuilds replicas when a node does not come back.</summary>
public sealed class RebuildTests
{
    [Fact]
    public async Task ReplicasOfANodeThatIsGoneAreMadeAnew()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 4, set: node => node.Settings["rebuild"] = "1m");
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M", "--replicas", "3");
            string[] first = await HoldersAsync(cluster.Alpha);
            TestNode host = NodeOf(cluster, first[0]), gone = NodeOf(cluster, first[1]);
            await host.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(host.SocketOf("db"), "db");
            await gone.KillAsync();
            string[] wanted = [.. cluster.Nodes.Where(node => node != gone).Select(node => node.Name)];
            await TestCluster.UntilVolumeAsync(
                host, "db",
                volume => TestCluster.HoldersOf(volume).ToHashSet(StringComparer.Ordinal).SetEquals(wanted),
                $"has its replicas on {string.Join(", ", wanted)}");
            await TestCluster.UntilInSyncAsync(host, "db");

            // The controller may drop the old replica before the job does.
            Assert.Contains("has replaced", (await host.DoAsync("job", "1")).Output);

            // The returning node reports its obsolete file.
            await gone.StartAsync();
            await Wait.UntilAsync(
                async () => (await host.DoAsync("node", "show", gone.Name)).Output.Contains("orphan"),
                () => $"{gone.Name} does not tell of what it has left");
            await load.FinishAsync();
            await TestCluster.UntilInSyncAsync(host, "db");
            await host.DoAsync("node", "clean", gone.Name);
            Assert.Empty(Directory.GetFiles(Path.Combine(gone.Data, "replicas")));
            await cluster.DetachAndCompareAsync(host, "db");
        });
    }

    private static TestNode NodeOf(TestCluster cluster, string name) =>
        cluster.Nodes.First(node => node.Name == name);

    private static async Task<string[]> HoldersAsync(TestNode node) =>
        TestCluster.HoldersOf((await node.VolumeAsync("db"))!.Value);
}
