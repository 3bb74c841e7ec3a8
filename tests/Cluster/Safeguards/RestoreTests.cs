using Ublk.Common;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A rollback costs no snapshot, fills no disk, and is never served in part.</summary>
public sealed class RestoreTests
{
    [Fact]
    public Task ARollbackThatDoesNotFitIsRefused() => OnDisksAsync(1, "xfs", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] golden = await alpha.ServeFullAsync("small", 1);
        byte[] monday = await alpha.ServeFullAsync("db", 32);
        _ = await alpha.TakeAsync(Of("small,db", "monday"));
        byte[] present = await alpha.FillAsync("db", 32, seed: 1);
        await alpha.DoAsync("volume", "detach", "db");
        await LeaveAsync(cluster.Disks[0], 16);

        // The undo snapshot would keep every block that is overwritten.
        Outcome refused = await alpha.AskAsync("snapshot", "rollback", "db@monday", "--yes");
        AreSame(golden, await alpha.BytesAsync("small@monday"));
        _ = refused.Refused(1, "not enough space", "32", "--no-undo");
        AreSame(present, await alpha.BytesAsync("db"));
        await LeaveAsync(cluster.Disks[0], 3);
        await alpha.DoAsync("snapshot", "rollback", "db@monday", "--yes", "--no-undo");
        AreSame(monday, await alpha.BytesAsync("db"));

        // A discarded volume has no blocks to overwrite.
        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        await Qublk.ToolAsync(
            "qemu-io", "-f", "raw", "-c", "discard 0 32M", $"nbd+unix:///db?socket={alpha.SocketOf("db")}");
        await alpha.DoAsync("volume", "detach", "db");
        await LeaveAsync(cluster.Disks[0], 16);
        refused = await alpha.AskAsync("snapshot", "rollback", "db@monday", "--yes");
        Assert.DoesNotContain("--no-undo", refused.Refused(1, "not enough space").Error);
        (await alpha.AskAsync("snapshot", "rollback", "db@monday", "--yes", "--no-undo")).Refused(1, "space");
        AreSame(new byte[monday.Length], await alpha.BytesAsync("db"));
        Assert.Equal(["db@monday", "small@monday"], await alpha.NamesAsync());
    });

    [Fact]
    public Task AnUndoSnapshotPushesNoScheduledOneOut() => OnDisksAsync(1, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("other", 8);
        await alpha.DoAsync("snapshot", "schedule", "set", "other", "--yearly", "2");
        await Wait.UntilAsync(async () => await alpha.NamesAsync() is [_, ..], () => "none is taken");
        string scheduled = (await alpha.NamesAsync())[0];
        _ = await alpha.ServeFullAsync("db", 12);
        _ = await alpha.TakeAsync(Of("db", "monday"));
        await alpha.DoAsync("volume", "detach", "db");
        (await alpha.AskAsync("snapshot", "rollback", "db@monday", "--yes")).Refused(1, "--snapshot-room");
        AreSame(bytes, await alpha.BytesAsync(scheduled));
    }, snapshotShare: "30M");

    [Fact]
    public Task ARestoreWaitsBeforeItWouldCostASnapshot() => OnDisksAsync(1, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 24);
        _ = await alpha.TakeAsync(Of("db", "monday"));
        await LeaveAsync(cluster.Disks[0], 12);
        await alpha.DoAsync("volume", "create", "clone", "--from", "db@monday", "--no-wait");
        await alpha.UntilJobAsync("not enough space");
        AreSame(bytes, await alpha.BytesAsync("db@monday"));
        cluster.Disks[0].MakeRoom();
        await cluster.AllHaveAsync("clone", bytes);
    });

    [Fact]
    public Task ADrainOrAnImportCostsNoSnapshot() => OnDisksAsync(2, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] golden = await alpha.ServeFullAsync("small", 1, "alpha");
        _ = await alpha.TakeAsync(Of("small", "monday"));
        string image = Path.Combine(cluster.Beta.Run, "db.raw");
        await File.WriteAllBytesAsync(image, await alpha.ServeFullAsync("db", 24, "beta"));
        await LeaveAsync(cluster.Disks[0], 12);

        Outcome import =
            await alpha.AskAsync("volume", "create", "copy", "--from-image", image, "--replicas", "2");
        Outcome drain = await alpha.AskAsync("node", "drain", "beta");

        AreSame(golden, await alpha.BytesAsync("small@monday"));
        Assert.All([import, drain], outcome => outcome.Refused(1, "not enough space"));
    });

    [Fact]
    public Task AnImportCostsNoSnapshotOnADiskThatLags() => OnDisksAsync(3, "xfs", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] golden = await alpha.ServeFullAsync("small", 1, "gamma");
        _ = await alpha.TakeAsync(Of("small", "monday"));
        using AdminClient client = alpha.Client();
        CancellationToken ended = TestContext.Current.CancellationToken;
        var request = new VolumeRequest { Name = "copy", SizeBytes = 24 * Mebibyte, Filling = "image" };
        string id = (await client.CallAsync(VolumeApi.CreateVolume, request, ended)).Id;
        _ = await client.CallAsync(DataApi.BeginFill.For("copy"), new FillRequest(id), ended);
        await TestCluster.UntilVolumeAsync(
            alpha, "copy",
            copy => copy.GetProperty("replicas").EnumerateArray()
                .All(one => one.Member("stage")?.GetString() == "in-sync"),
            "is in sync");
        await LeaveAsync(cluster.Disks[2], 12);

        await cluster.Disks[2].FreezeAsync();
        Task import = ImportAsync();

        // The import must wait for the disk, and no event shows that it does.
        _ = await Task.WhenAny(import, Task.Delay(TimeSpan.FromSeconds(1)));
        await cluster.Disks[2].ThawAsync();

        Assert.Equal(Reasons.NoSpace, (await Assert.ThrowsAsync<CommandException>(() => import)).Reason);
        AreSame(golden, await alpha.BytesAsync("small@monday"));

        // Later requests name the cause too.
        Assert.Equal(Reasons.NoSpace, (await Assert.ThrowsAsync<CommandException>(ImportAsync)).Reason);

        async Task ImportAsync()
        {
            for (long offset = 0; offset < request.SizeBytes; offset += Mebibyte)
            {
                await client.FillAsync("copy", id, offset, golden, ended);
            }
        }
    });

    [Fact]
    public Task AReplicaWithHalfARollbackGetsTheRestAfterALoss() => ApartAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        byte[] monday = await alpha.ServeFullAsync("db", 24, "gamma", "delta", "beta");
        _ = await alpha.TakeAsync(Of("db", "monday"));
        await Wait.UntilAsync(() => SnapshotCluster.ImageOf(beta, "monday") is not null);
        byte[] present = await alpha.FillAsync("db", 24, seed: 1);
        await cluster.DetachAndCompareAsync(alpha, "db");
        string image = (await cluster.ImagesAsync("db"))[2];

        cluster.Slow(1);
        Task rollback = alpha.DoAsync("snapshot", "rollback", "db@monday", "--yes", "--no-undo");
        await Wait.UntilAsync(() => !ImageFile.BytesOf(image).SequenceEqual(present));
        await beta.KillAsync();
        await rollback;
        Assert.False(ImageFile.BytesOf(image).SequenceEqual(monday));
        await Task.WhenAll(cluster.Gamma.KillAsync(), cluster.Nodes[3].KillAsync());
        cluster.Network.Plug(1, isIn: true);
        await beta.StartAsync();

        string[] loss = ["volume", "accept-loss", "db", "--keep", "beta", "--is-off", "gamma", "delta"];
        await Wait.UntilAsync(
            async () => (await alpha.AskAsync([.. loss, "--plan"])).Code == 0, () => "there is no plan");
        Outcome accepted = await alpha.DoAsync([.. loss, "--yes"]);
        await TestCluster.UntilVolumeAsync(alpha, "db", one => one.Member("restore") is null, "is complete");
        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        AreSame(monday, await alpha.BytesAsync("db"));
        Assert.Contains("only a part of snapshot db@monday", accepted.Text);
    });

    // Beyond the reserve, below which snapshots are dropped.
    private static Task LeaveAsync(TestDisk disk, int mebibytes) =>
        disk.LeaveAsync((new DriveInfo(disk.Mount).TotalSize / 8) + (mebibytes * Mebibyte));
}
