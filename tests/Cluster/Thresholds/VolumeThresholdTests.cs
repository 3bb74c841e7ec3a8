using System.Text.Json;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Tests.Cluster.Safeguards;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Thresholds;

/// <summary>A volume lives through more than its replicas and its record remember.</summary>
[Trait("Kind", "Long")]
public sealed class VolumeThresholdTests
{
    private const int Block = 4096;

    [Fact]
    public async Task AReplicaAndASnapshotAreOlderThanTheHistoryOfEpochs()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            using AdminClient client = host.Client();
            byte[] first = await host.ServeFullAsync("db", 8, "alpha", "beta", "gamma"), now = [.. first];
            _ = await host.TakeAsync(Of("db", "first"));
            await cluster.Gamma.TerminateAsync();

            // The regions that are written first do not change in any epoch that the history still has.
            for (int epoch = 0; epoch < StoreFormat.MaxHistory + 16; epoch++)
            {
                // The daemon may not have noticed yet that the last client has gone.
                _ = await client.CallAsync(
                    VolumeApi.DetachVolume.For("db"), new DetachRequest(IsForced: true), default);
                _ = await client.CallAsync(
                    VolumeApi.AttachVolume.For("db"), new AttachRequest { Nbd = "" }, default);
                int offset = epoch < 2 ? (6 + epoch) * Mebibyte : epoch * Block;
                now.AsSpan(offset, Block).Fill((byte)epoch);
                using NbdClient disk = await NbdClient.ConnectAsync(host.SocketOf("db"), "db", default);
                Assert.Equal(0u, await disk.WriteAsync(offset, now.AsMemory(offset, Block), isFua: false));
            }

            string image = (await cluster.ImagesAsync("db"))[1];
            await cluster.Beta.TerminateAsync();
            JsonElement replica = (await host.DoAsync("replica", "inspect", image, "--json")).Json;
            Assert.Equal(StoreFormat.MaxHistory, replica.GetProperty("history").GetArrayLength());
            int ring = replica.GetProperty("ringRecords").GetInt32();
            Assert.True(replica.GetProperty("lastRecord").GetInt32() > 2 * ring);

            await Task.WhenAll(cluster.Beta.StartAsync(), cluster.Gamma.StartAsync());
            await TestCluster.UntilInSyncAsync(host, "db");
            await cluster.AllHaveAsync("db", now);
            await host.DoAsync("volume", "detach", "db", "--force", "--yes");
            await host.DoAsync("snapshot", "rollback", "db@first", "--yes");
            await cluster.AllHaveAsync("db", first);
        });
    }

    [Fact]
    public async Task AWriterOutlivesMoreReplicasThanItHasPlaces()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            using AdminClient client = host.Client();
            await host.ServeAsync(
                new VolumeRequest { Name = "db", SizeBytes = 8 * Mebibyte, Nodes = ["alpha", "beta"] });
            await using BlockLoad load = await BlockLoad.StartAsync(host.SocketOf("db"), "db");
            load.Rest = TimeSpan.FromMilliseconds(50);
            for (int leaving = 2; leaving <= 2 + (2 * ReplicaMask.Places); leaving++)
            {
                var to = new ReplicaRequest(leaving % 2 == 0 ? "gamma" : "beta");
                await client.FinishAsync(
                    await client.CallAsync(VolumeApi.ReplaceReplica.For("db", leaving), to, default));
            }

            Assert.Equal(2, (await load.FinishAsync()).Connections); // Its own, and that of the last look.
            await cluster.DetachAndCompareAsync(host, "db");
        });
    }

    // Each run of the host's daemon takes an epoch, and only the voter could give it more.
    [Fact]
    public async Task AHostUsesUpItsEpochsWhileTheMetadataIsDown()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            (TestNode voter, TestNode host) = (cluster.Alpha, cluster.Beta);
            async Task<ulong> ServedEpochAsync()
            {
                await TestCluster.UntilServedAsync(host, "db", host);
                JsonElement volume = (await host.VolumeAsync("db"))!.Value;
                return volume.GetProperty("attachment").GetProperty("epoch").GetUInt64();
            }

            byte[] bytes = await host.ServeFullAsync("db", 1, "beta");
            for (int block = 0; block < 2; block++)
            {
                ulong last = await ServedEpochAsync() + ClusterRules.EpochsAtOnce - 1;
                await voter.TerminateAsync();
                do
                {
                    await host.RestartAsync(host.Program);
                }
                while (await ServedEpochAsync() < last);

                await host.RestartAsync(host.Program);
                await voter.StartAsync();
                Assert.True(await ServedEpochAsync() > last);
                Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(host.SocketOf("db"), "db"));
            }
        });
    }

    [Fact]
    public async Task AVolumeIsRolledBackMoreOftenThanItsRecordRemembers()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode node = cluster.Alpha;
            List<byte[]> contents = [await node.ServeFullAsync("db", 1, "alpha")];
            _ = await node.TakeAsync(Of("db", "s0"));
            contents.Add(await node.FillAsync("db", 1, seed: 2));
            _ = await node.TakeAsync(Of("db", "s1"));
            await node.DoAsync("volume", "detach", "db");
            for (int i = 0; i < RestoreSpan.MostKept + 2; i++)
            {
                await node.DoAsync("snapshot", "rollback", $"db@s{i % 2}", "--yes");
                await cluster.AllHaveAsync("db", contents[i % 2]);
            }

            await node.TerminateAsync();
            ClusterState stored = new MetadataFiles(Path.Combine(node.Data, "metadata")).ReadView()!.State;
            Assert.Equal(RestoreSpan.MostKept, stored.Volume("db")!.Restored!.Count);
        });
    }
}
