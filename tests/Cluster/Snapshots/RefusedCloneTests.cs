using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Safeguards;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Snapshots;

/// <summary>The daemon gets the answers of ZFS to its requests for reflinks.</summary>
public sealed class RefusedCloneTests
{
    [Fact]
    public Task ARefusedRangeIsCopiedAndZfsHasNoReflinks() => Trials.OnDisksAsync(1, "xfs", async cluster =>
    {
        TestNode node = cluster.Alpha;
        await RestartAsync(node, "later");
        await node.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 34 * Mebibyte });
        byte[] bytes = await node.FillAsync("db", 34, seed: 1);
        Assert.Equal(SnapshotMethod.Reflink, (await node.TakeAsync(Of("db", "mixed")))[0].Method);
        long free = new DriveInfo(node.Data).AvailableFreeSpace;
        await node.DoAsync("volume", "create", "clone", "--from", "db@mixed");
        Assert.InRange(free - new DriveInfo(node.Data).AvailableFreeSpace, 15 * Mebibyte, 30 * Mebibyte);
        AreSame(bytes, await node.BytesAsync("db@mixed"));
        AreSame(bytes, await node.BytesAsync("clone"));

        await RestartAsync(node, "all");
        await TestCluster.UntilInSyncAsync(node, "db");
        Assert.Contains("has no reflinks", (await node.AskAsync("doctor")).Output);
        Assert.Equal(SnapshotMethod.Copy, (await node.TakeAsync(Of("db", "copied")))[0].Method);
        AreSame(bytes, await node.BytesAsync("db@copied"));
    }, snapshotShare: "50%");

    private static async Task RestartAsync(TestNode node, string refused)
    {
        await node.TerminateAsync();
        string script = $"{Checkout.Root}/tests/Cluster/Snapshots/refuse-clones.py";
        node.Program = ["python3", script, refused, .. Qublk.Command];
        await node.StartAsync();
    }
}
