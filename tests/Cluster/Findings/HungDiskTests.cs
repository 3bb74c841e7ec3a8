using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>
/// A device stops answering under load: it is a loop device whose file lies on a frozen filesystem. The test
/// prints the longest pause of each volume.
/// </summary>
public sealed class HungDiskTests
{
    [Theory]
    [InlineData("ext4")]
    [InlineData("xfs")]
    public async Task TheOtherVolumesOfItsLoopGoOn(string kind)
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        await using TestCluster cluster =
            await TestCluster.StartAsync(set: node => node.Settings["loops"] = "1");
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await using var below = new TestDisk($"{alpha.Data}-below");
            await below.MountExt4Async(1024);
            await using var disk = new TestDisk(Path.Combine(below.Mount, "hung"));
            await disk.MountAsync(kind, 700);
            await alpha.DoAsync("disk", "remove", "data");
            _ = await cluster.AddDiskAsync(alpha, "sound");
            await using BlockLoad beside = await LoadAsync(alpha, "beside", "alpha");
            await using BlockLoad far = await LoadAsync(alpha, "far", "beta", "gamma");
            await alpha.DoAsync("disk", "add", disk.Mount);
            await using BlockLoad near = await LoadAsync(alpha, "near");
            Assert.Single(Directory.GetFiles(disk.Mount, "*.img", SearchOption.AllDirectories));
            using NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("near"), "near", default);
            await FloodAsync(client);
            try
            {
                Array.ForEach([beside, far], load => load.ForgetStalls());
                await below.FreezeAsync();
                Task flood = FloodAsync(client);
                await TestCluster.UntilAsync(
                    cluster.Beta, status => $"{status}".Contains("\"failing\""), "the disk is failing");
                await Task.WhenAll(beside.GoOnAsync(200), far.GoOnAsync(200), flood);
                TestContext.Current.TestOutputHelper?.WriteLine(
                    $"longest pauses: beside {beside.LatestStall}, far {far.LatestStall}");
            }
            finally
            {
                await below.ThawAsync();
            }

            _ = await Task.WhenAll(beside.FinishAsync(), far.FinishAsync(), near.FinishAsync());
            await TestCluster.UntilInSyncAsync(alpha, "near");
        });
    }

    [Fact]
    public async Task AVolumeWaitsForItsDiskOnlyOnceAndASearchForHolesNotAtAll()
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await using var below = new TestDisk($"{alpha.Data}-below");
            await below.MountExt4Async(1024);
            await using var disk = new TestDisk(Path.Combine(below.Mount, "hung"));
            await disk.MountExt4Async(700);
            await alpha.DoAsync("disk", "add", disk.Mount);
            await alpha.DoAsync("disk", "remove", "data");
            await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 16 << 20 });
            await TestCluster.UntilInSyncAsync(alpha, "db");
            string socket = alpha.SocketOf("db");
            using NbdClient client = await NbdClient.ConnectAsync(socket, "db", default);
            Assert.Equal(0u, await client.WriteAsync(0, new byte[65536], isFua: false));
            byte[] block = new byte[4096];
            try
            {
                await below.FreezeAsync();

                // The zeroing holds the file's lock while it waits for the write.
                Task write = client.WriteAsync(0, block, isFua: false);
                _ = await alpha.TypeAsync("node list");
                await Task.WhenAll(write, client.ZeroAsync(8192, 8192)).WaitAsync(Wait.Limit);
                (await Qublk.ProgramAsync(
                    new Dictionary<string, string>(StringComparer.Ordinal),
                    ["nbdinfo", "--map", $"nbd+unix:///db?socket={socket}"])).Done();

                // With 10 s for each write, this would not end in time.
                int count = 0;
                await Wait.UntilAsync(
                    async () => await client.WriteAsync(0, block, isFua: true) == 0 && ++count == 30,
                    () => $"only {count} writes have ended");
            }
            finally
            {
                await below.ThawAsync();
            }

            await TestCluster.UntilInSyncAsync(alpha, "db");
        });
    }

    private static async Task<BlockLoad> LoadAsync(TestNode host, string volume, params string[] nodes)
    {
        await host.ServeAsync(new VolumeRequest { Name = volume, SizeBytes = 16 << 20, Nodes = nodes });
        BlockLoad load = await BlockLoad.StartAsync(host.SocketOf(volume), volume);
        load.Rest = TimeSpan.FromMilliseconds(20);
        return load;
    }

    // More writes than the device's queue takes, too far apart to be merged, and behind the load's blocks.
    private static async Task FloodAsync(NbdClient client) => Assert.DoesNotContain(
        await Task.WhenAll(Enumerable.Range(1024, 1024).Select(
            at => client.WriteAsync(at * 8192L, new byte[4096], isFua: false))).WaitAsync(Wait.Limit),
        error => error != 0);
}
