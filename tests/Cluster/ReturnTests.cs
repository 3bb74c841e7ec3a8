using System.Text.Json;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Routine operations in which something is removed and later returns.</summary>
public sealed class ReturnTests
{
    private const int Busy = 6;
    private const int Mebibyte = 1 << 20;

    [Fact]
    public async Task ARemovedNodeJoinsAgainUnderItsOldName()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode gamma = cluster.Gamma;
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M", "--replicas", "2",
                "--node", "alpha", "--node", "gamma");
            await cluster.Alpha.DoAsync("node", "drain", "gamma");
            await cluster.Alpha.DoAsync("node", "remove", "gamma", "--yes");
            string[] join =
            [
                "node", "join", await cluster.TokenAsync(), "--address", gamma.Address, "--name", "gamma",
            ];
            (await gamma.AskAsync(join)).Refused(Busy, "was removed", $"move {gamma.Data} away");

            // Follow the advice in the message.
            await gamma.TerminateAsync();
            Directory.Move(gamma.Data, $"{gamma.Data}-old");
            await gamma.StartAsync();
            await gamma.DoAsync(join);
            await cluster.Alpha.DoAsync("volume", "replace-replica", "db", "1", "--node", "gamma");
            await gamma.DoAsync("volume", "attach", "db", "--nbd");
            await TestCluster.UntilServedAsync(cluster.Beta, "db", gamma);
            await TestCluster.UntilAsync(
                cluster.Beta, status => status.GetProperty("nodes").EnumerateArray()
                    .Count(node => node.GetProperty("isVoter").GetBoolean()) == 3,
                "three nodes keep the metadata");
        });
    }

    [Fact]
    public async Task AReplicaIsRemovedAndAddedOnTheSameNode()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            string name = $"pvc-{Guid.NewGuid()}".PadRight(63, 'x');
            await alpha.DoAsync("volume", "create", name, "--size", "16 MB");
            await alpha.DoAsync("volume", "attach", name, "--nbd", Path.Combine(alpha.Run, "nbd"));
            await using BlockLoad load = await BlockLoad.StartAsync(Path.Combine(alpha.Run, "nbd"), name);
            uint replica = ReplicaOf((await alpha.VolumeAsync(name))!.Value, "beta");
            await alpha.DoAsync("volume", "remove-replica", name, $"{replica}", "--yes");
            await load.GoOnAsync(100);
            await alpha.DoAsync("volume", "add-replica", name, "--node", "beta");
            await load.GoOnAsync(100);
            JsonElement volume = (await alpha.VolumeAsync(name))!.Value;
            Assert.NotEqual(replica, ReplicaOf(volume, "beta"));
            Assert.Equal(3, volume.GetProperty("replicas").GetArrayLength());
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, name);
        });
    }

    // The volume is detached while the replica is catching up.
    [Fact]
    public async Task AVolumeGrowsWhileAReplicaIsDownAndIsDetachedWhileItReturns()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "vm-100-disk-0", "--size", "16M");
            await alpha.DoAsync("volume", "attach", "vm-100-disk-0", "--nbd");
            await TestCluster.UntilInSyncAsync(alpha, "vm-100-disk-0");
            await cluster.Gamma.KillAsync();
            await alpha.DoAsync("volume", "resize", "vm-100-disk-0", "0.25G");
            await WriteAsync(alpha, "vm-100-disk-0");
            cluster.Gamma.Launch();
            await TestCluster.UntilVolumeAsync(
                alpha, "vm-100-disk-0", volume => StageOf(volume, "gamma") == "resyncing",
                "is copied to gamma");
            await alpha.DoAsync("volume", "detach", "vm-100-disk-0");
            await cluster.Gamma.ReadyAsync();
            await cluster.Beta.DoAsync("volume", "attach", "vm-100-disk-0", "--nbd");
            await cluster.DetachAndCompareAsync(cluster.Beta, "vm-100-disk-0");
            Assert.All(cluster.ImagesOf((await alpha.VolumeAsync("vm-100-disk-0"))!.Value),
                image => Assert.Equal(256 * Mebibyte, new FileInfo(image).Length));
        });
    }

    private static async Task WriteAsync(TestNode node, string volume)
    {
        using NbdClient client = await NbdClient.ConnectAsync(node.SocketOf(volume), volume, default);
        Assert.Equal(256 * Mebibyte, client.SizeBytes);
        byte[] data = new byte[Mebibyte];
        new Random(1).NextBytes(data);
        for (long offset = 0; offset < client.SizeBytes; offset += Mebibyte)
        {
            Assert.Equal(0u, await client.WriteAsync(offset, data, isFua: false));
        }
    }

    private static uint ReplicaOf(JsonElement volume, string node) =>
        ViewOf(volume, node).GetProperty("id").GetUInt32();

    private static string StageOf(JsonElement volume, string node) =>
        ViewOf(volume, node).GetProperty("stage").GetString()!;

    private static JsonElement ViewOf(JsonElement volume, string node) => volume.GetProperty("replicas")
        .EnumerateArray().First(replica => replica.GetProperty("node").GetString() == node);
}
