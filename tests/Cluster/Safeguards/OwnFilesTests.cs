using Ublk.ControlPlane.Contracts;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Uring.Native;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A replica's files are at their old path, but no longer hold what its metadata says.</summary>
public sealed class OwnFilesTests
{
    private const int Mebibytes = 4, Block = 4096;

    // As in docs/internals/disk-format.md.
    private const long MountingInLivePage = 104;

    private static readonly Dictionary<string, string> s_noVariables = new(StringComparer.Ordinal);

    // Without a mounting in its page, as on ZFS or after an upgrade, only the missing disk shows the loss.
    [Theory]
    [InlineData("xfs", true)]
    [InlineData("ext4", true)]
    [InlineData("ext4", false)]
    public Task WritesThatAFailedFilesystemHasLostAreCopiedAgain(string kind, bool isMountingKnown) =>
        OnDiskAsync(kind, nodes: 3, async (cluster, disk, device) =>
        {
            TestNode alpha = cluster.Alpha;
            byte[] data = await WriteWithoutFlushAsync(alpha);
            await alpha.KillAsync();
            await Qublk.ToolAsync("xfs_io", "-x", "-c", "shutdown", disk.Mount);
            await disk.UnmountAsync();
            if (!isMountingKnown)
            {
                string live = Directory.GetFiles(Path.Combine(alpha.Run, "live"), "*.qlive").Single();
                using FileHandle page = FileHandle.Open(live, FileAccess.ReadWrite);
                Assert.Equal(8, page.WriteAt(new byte[8], MountingInLivePage));
                await alpha.StartAsync();
                await alpha.UntilPrintedAsync("status", "is its disk mounted?");
                await alpha.KillAsync();
            }

            await disk.MountDeviceAsync(device);
            await alpha.StartAsync();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            await HoldsAsync(cluster, data);
        });

    [Fact]
    public Task XfsIsTheSameInANewMountNamespace() => TellMountingsApartAsync("xfs");

    [Fact]
    [Trait("Kind", "Long")]
    public Task BtrfsIsTheSameInANewMountNamespace() => TellMountingsApartAsync("btrfs");

    // A long copy of a disk in use reaches the metadata after the image.
    [Fact]
    public Task ACopyThatLacksWritesIsComparedBeforeItServes() => RunAsync(3, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeFullAsync("db", Mebibytes, "alpha", "beta", "gamma");
        string folder = alpha.FolderOf(null);
        await Qublk.ToolAsync("cp", "--archive", folder, $"{folder}.copy");
        byte[] data = await alpha.FillAsync("db", Mebibytes, seed: 1);
        await alpha.TerminateAsync();
        await Qublk.ToolAsync("cp", Directory.GetFiles(folder, "*.qmeta").Single(), $"{folder}.copy");
        Directory.Delete(folder, recursive: true);
        Directory.Move($"{folder}.copy", folder);

        await alpha.StartAsync();
        await HoldsAsync(cluster, data);
    });

    // cp keeps the identity of a file that it overwrites.
    [Fact]
    public Task SoIsOneThatWasWrittenOverTheFiles() => RunAsync(3, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeFullAsync("db", Mebibytes, "alpha", "beta", "gamma");
        string folder = alpha.FolderOf(null);
        await Qublk.ToolAsync("cp", "--archive", folder, $"{folder}.copy");
        byte[] data = await alpha.FillAsync("db", Mebibytes, seed: 1);
        await alpha.TerminateAsync();
        File.Delete(Directory.GetFiles($"{folder}.copy", "*.qmeta").Single());
        File.Delete(Directory.GetFiles($"{folder}.copy", "*.qsums").Single());
        await Qublk.ToolAsync("cp", "--archive", $"{folder}.copy/.", folder);

        await alpha.StartAsync();
        await HoldsAsync(cluster, data);
    });

    [Fact]
    public Task CopiesOfAllReplicasKeepTheirChecksums() => RunAsync(3, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync(
            new VolumeRequest { Name = "db", SizeBytes = Mebibytes * Mebibyte, HasChecksums = true });
        byte[] data = await alpha.FillAsync("db", Mebibytes, seed: 1);
        string image = Directory.GetFiles(alpha.FolderOf(null), "*.img").Single();
        await AdoptionTests.UntilColdAsync(alpha, image);
        await Task.WhenAll(cluster.Nodes.Select(node => node.TerminateAsync()));
        foreach (string folder in cluster.Nodes.Select(node => node.FolderOf(null)))
        {
            Directory.Move(folder, $"{folder}.old");
            await Qublk.ToolAsync("cp", "--archive", $"{folder}.old", folder);
        }

        await ImageFile.RotAsync(image);
        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        await HoldsAsync(cluster, data);
    });

    private static Task TellMountingsApartAsync(string kind) =>
        OnDiskAsync(kind, nodes: 1, async (cluster, disk, device) =>
        {
            TestNode alpha = cluster.Alpha;
            string image = (await cluster.ImagesAsync("db")).Single();
            async Task<string?> TrustAsync() => (await Qublk.RunAsync(
                ["unshare", "--mount", .. Qublk.Command], alpha.Run, "replica", "inspect", image, "--json"))
                .Done().Json.GetProperty("livePage").GetString();

            await alpha.KillAsync();
            Assert.Equal("Trusted", await TrustAsync());
            await disk.UnmountAsync();
            await disk.MountDeviceAsync(device);
            Assert.Equal("OtherMounting", await TrustAsync());
        });

    // Alpha serves volume db, and has its replica on the disk.
    private static Task OnDiskAsync(string kind, int nodes, Func<TestCluster, TestDisk, string, Task> test)
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        return RunAsync(nodes, async cluster =>
        {
            TestNode alpha = cluster.Alpha;
            TestDisk disk = cluster.MountPoint(alpha, "own");
            await disk.MountAsync(kind, 512);
            string device = (await Qublk.ProgramAsync(
                s_noVariables, "findmnt", "--noheadings", "--output", "SOURCE", "--mountpoint", disk.Mount))
                .Done().Output.Trim();

            // While it is open, the loop device outlives its mount, and so stays the same disk to the kernel.
            using FileHandle kept = FileHandle.Open(device, FileAccess.Read);
            await alpha.DoAsync("disk", "add", disk.Mount);
            await alpha.DoAsync("disk", "remove", "data");
            await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibytes * Mebibyte });
            await TestCluster.UntilInSyncAsync(alpha, "db");
            await test(cluster, disk, device);
        });
    }

    private static async Task RunAsync(int nodes, Func<TestCluster, Task> test)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes);
        await cluster.GuardAsync(() => test(cluster));
    }

    // Each block is a new extent, which the filesystem forgets unless it is synced.
    private static async Task<byte[]> WriteWithoutFlushAsync(TestNode host)
    {
        byte[] data = new byte[Mebibytes * Mebibyte];
        using NbdClient client = await NbdClient.ConnectAsync(host.SocketOf("db"), "db", default);
        for (int at = 0; at < data.Length; at += 16 * Block)
        {
            new Random(at).NextBytes(data.AsSpan(at, Block));
            Assert.Equal(0u, await client.WriteAsync(at, data.AsMemory(at, Block), isFua: false));
        }

        return data;
    }

    private static async Task HoldsAsync(TestCluster cluster, byte[] data)
    {
        await TestCluster.UntilServedAsync(cluster.Alpha, "db", cluster.Alpha);
        Assert.Equal(StoredContent.Of(data), await StoredContent.OfAsync(cluster.Alpha.SocketOf("db"), "db"));
        await cluster.AllHaveAsync("db", data);
    }
}
