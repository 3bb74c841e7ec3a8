using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>The emptiest node's disk takes no new files.</summary>
public sealed class UnwritableDiskTests
{
    private const int Failure = 1;

    [Fact]
    public async Task ABadDiskIsNamedAndAvoided()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounting needs root");
        await using TestCluster cluster = await TestCluster.StartAsync(diskMebibytes: 256);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            await using var disk = new TestDisk(Path.Combine(gamma.Data, "replicas"));
            await disk.MountAsync(4096);
            await disk.RemountAsync("ro");
            Assert.Matches("gamma .* disk unwritable", (await alpha.DoAsync("node", "list")).Output);
            Assert.Equal(["alpha", "beta"], await CreateAsync(alpha, "a", replicas: 2));
            (await alpha.AskAsync("volume", "create", "x", "--size", "8M"))
                .Refused(Failure, "gamma", "takes no new replicas", "Read-only");
            (await alpha.AskAsync("volume", "create", "x", "--size", "8M", "--node", "gamma"))
                .Refused(Failure, "node gamma cannot create replica 1 of volume x", "Read-only");
            await gamma.UntilLoggedAsync("the disk of node gamma gets no new replicas");

            // A lack of inodes shows only when a file is created.
            await MendAsync(alpha, disk);
            await disk.RemountAsync("nr_inodes=2");
            string holder = Assert.Single(await CreateAsync(alpha, "b", replicas: 1));
            Assert.NotEqual("gamma", holder, StringComparer.Ordinal);
            await MendAsync(alpha, disk);
            await disk.RemountAsync("nr_inodes=2");
            await alpha.DoAsync("volume", "add-replica", "b");
            Assert.Equal(["alpha", "beta"], await HoldersAsync(alpha, "b"));

            await MendAsync(alpha, disk);
            Assert.Equal(["gamma"], await CreateAsync(alpha, "c", replicas: 1));
            int files = Directory.GetFileSystemEntries(Path.Combine(gamma.Data, "replicas")).Length;
            await disk.RemountAsync($"nr_inodes={files + 2}");
            (await alpha.AskAsync("volume", "add-replica", "a", "--node", "gamma")).Refused(Failure, "gamma");
            await alpha.TellsAsync("c", "node-disk-unwritable");
        });
    }

    private static async Task MendAsync(TestNode asked, TestDisk disk)
    {
        await disk.RemountAsync("rw,nr_inodes=100");
        await TestCluster.UntilAsync(
            asked, status => status.GetProperty("nodes").EnumerateArray().All(
                node => node.GetProperty("isReachable").GetBoolean() && node.Member("diskProblem") is null),
            "all disks work");
    }

    private static async Task<string[]> CreateAsync(TestNode asked, string volume, int replicas)
    {
        await asked.DoAsync("volume", "create", volume, "--size", "8M", "--replicas", $"{replicas}");
        return await HoldersAsync(asked, volume);
    }

    private static async Task<string[]> HoldersAsync(TestNode asked, string volume) =>
        [.. TestCluster.HoldersOf((await asked.VolumeAsync(volume))!.Value).Order(StringComparer.Ordinal)];
}
