using System.Text.Json;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Volumes that grow far beyond what their replicas were made for.</summary>
public sealed class GrowthTests
{
    [Fact]
    public async Task ReplicasThatAreAwayOrKilledDuringTheGrowthFollowAndLoseNothing()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.DoAsync("cluster", "set", "--overcommit", "100");
            await alpha.ServeAsync("db", "--checksums");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await cluster.Gamma.KillAsync();
            long before = MetadataBytesOf(alpha);
            await alpha.DoAsync("volume", "resize", "db", "32G");
            Assert.True(MetadataBytesOf(alpha) > before);
            await load.GoOnAsync(200);
            await cluster.Gamma.StartAsync();
            await TestCluster.UntilInSyncAsync(alpha, "db");

            using var watcher = new FileSystemWatcher(Path.Combine(beta.Data, "replicas"), "*.qmeta.new");
            watcher.Created += (_, _) =>
            {
                watcher.EnableRaisingEvents = false;
                Signals.Send(beta.ProcessId, Signals.Kill);
            };
            watcher.EnableRaisingEvents = true;
            await alpha.DoAsync("volume", "resize", "db", "200G");
            _ = await beta.EndedAsync();
            await beta.StartAsync();
            await load.GoOnAsync(200);
            await load.FinishAsync();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            JsonElement volume = (await alpha.VolumeAsync("db"))!.Value;
            Assert.Equal([1, 2, 3], volume.GetProperty("replicas").EnumerateArray().Select(
                one => one.GetProperty("id").GetInt32()));
            await alpha.DoAsync("volume", "detach", "db");
            foreach (string image in cluster.ImagesOf(volume))
            {
                Assert.Equal(200L << 30, new FileInfo(image).Length);
                await Qublk.ToolAsync("cmp", "--bytes=64M", image, cluster.ImagesOf(volume)[0]);
            }

            Assert.All(cluster.Nodes, node => Assert.Equal(MetadataBytesOf(alpha), MetadataBytesOf(node)));
        });
    }

    private static long MetadataBytesOf(TestNode node) =>
        new FileInfo(Directory.GetFiles(Path.Combine(node.Data, "replicas"), "*.qmeta*").Single()).Length;
}
