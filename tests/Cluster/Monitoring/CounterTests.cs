using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>The counters tell exactly what a client did, and what its requests wait for.</summary>
public sealed class CounterTests
{
    private const int Writes = 20, Bytes = 8192;

    [Fact]
    public async Task RequestsAreCountedOnceAndWaitingOnesByReason()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "db", "--size", "16M");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await TestCluster.UntilInSyncAsync(alpha, "db");
            using NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default);
            for (int i = 0; i < Writes; i++)
            {
                Assert.Equal(0u, await client.WriteAsync(i * Bytes, new byte[Bytes], isFua: false));
            }

            Assert.Equal(0u, await client.ReadAsync(0, new byte[2 * Bytes]));
            Assert.Equal(0u, await client.FlushAsync());

            // A replica also writes a few pages of its checksum file.
            LoadView load = await UntilAsync(cluster.Beta, "each replica has counted", all => all.Nodes
                .SelectMany(node => node.Replicas)
                .Count(one => one.WrittenBytes / (Writes * Bytes) == 1 && one.Syncs.Count() > 0) == 3);
            Assert.Equal(
                [("read", 1, 2 * Bytes), ("write", Writes, Writes * Bytes), ("flush", 1, 0)],
                VolumeIn(load).Requests.Where(kind => kind.Latency.SumSeconds > 0)
                    .Select(kind => (kind.Kind, (int)kind.Latency.Count(), (int)kind.Bytes)));

            cluster.Beta.Freeze();
            cluster.Gamma.Freeze();
            Task<uint> waiting = client.WriteAsync(0, new byte[Bytes], isFua: false);
            load = await UntilAsync(alpha, "a write waits for the quorum",
                all => all.Nodes.Count == 1 && VolumeIn(all).Waiting.Contains(new("quorum", 1)));
            Assert.Equal(["beta", "gamma"], load.Missing);

            cluster.Beta.Thaw();
            cluster.Gamma.Thaw();
            Assert.Equal(0u, await waiting);
            _ = await UntilAsync(alpha, "nothing waits",
                all => all.Missing.Count == 0 && VolumeIn(all).Waiting.All(one => one.Count == 0));
        });
    }

    private static VolumeCounters VolumeIn(LoadView load) =>
        Assert.Single(load.Nodes.SelectMany(node => node.Volumes));

    private static async Task<LoadView> UntilAsync(TestNode asked, string what, Func<LoadView, bool> isSo)
    {
        JsonElement json = default;
        await Wait.UntilAsync(
            async () => isSo((json = await asked.GetAsync("load")).Deserialize(AdminJson.Default.LoadView)!),
            () => $"expected that {what}: {json}");
        return json.Deserialize(AdminJson.Default.LoadView)!;
    }
}
