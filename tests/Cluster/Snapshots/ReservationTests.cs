using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>Left to itself, XFS reserves 128 KiB for each write to a block that a snapshot shares.</summary>
public sealed class ReservationTests
{
    private const int Mebibytes = 48, ApartBytes = 128 << 10;

    [Fact]
    public Task ScatteredWritesTakeOnlyTheirOwnSpace() => WithHintAsync("0", async (cluster, writes) =>
    {
        TestNode node = cluster.Alpha;
        await cluster.Disks[0].LeaveAsync(ReserveOf(node) + (24 * Mebibyte));
        long free = FreeOn(node);
        await writes.WriteAsync();
        Assert.InRange(free - FreeOn(node), Mebibyte, 6 * Mebibyte);
    });

    [Fact]
    public Task AFullDiskReleasesThemAndKeepsItsSnapshot() => WithHintAsync("128k", async (cluster, writes) =>
    {
        TestNode node = cluster.Alpha;
        long free = FreeOn(node);
        await writes.WriteAsync();
        Assert.InRange(free - FreeOn(node), 40 * Mebibyte, long.MaxValue);
        await cluster.Disks[0].LeaveAsync(ReserveOf(node) / 2);
        await Wait.UntilAsync(() => FreeOn(node) > ReserveOf(node) || node.SnapshotCount() == 0);
    });

    // The image has the hint of an operator; or none, like that of an older release.
    private static Task WithHintAsync(string hint, Func<TestCluster, ScatteredWrites, Task> test) =>
        Trials.OnDisksAsync(1, "xfs", async cluster =>
        {
            TestNode node = cluster.Alpha;
            await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibytes * Mebibyte });
            byte[] bytes = await node.FillAsync("db", Mebibytes, seed: 1);
            _ = await node.TakeAsync(Of("db", "kept"));
            string image = Assert.Single(await cluster.ImagesAsync("db"));
            await node.TerminateAsync();
            await Qublk.ToolAsync("xfs_io", "-c", $"cowextsize {hint}", image);
            await node.StartAsync();
            await TestCluster.UntilInSyncAsync(node, "db");

            var writes = new ScatteredWrites(node.SocketOf("db"), "db",
                ScatteredWrites.Places(0, Mebibytes * Mebibyte / ApartBytes, ApartBytes, blocks: 1));
            await test(cluster, writes);
            AreSame(bytes, await node.BytesAsync("db@kept"));
            await writes.CheckAsync();
        });

    private static long FreeOn(TestNode node) => new DriveInfo(node.Data).AvailableFreeSpace;

    private static long ReserveOf(TestNode node) => new DriveInfo(node.Data).TotalSize / 8;
}
