using Ublk.Node.Upkeep;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>No change of the replicas costs a sound copy, or gives a number that nobody wants.</summary>
public sealed class ReplicaChangeTests
{
    [Fact]
    public Task ASoundReplicaKeepsItsVoteWhileItsNodeRestarts() => OnDisksAsync(3, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 32, "beta");
        (string move, TestDisk target) = await BeginStuckMoveAsync(cluster);
        await cluster.Beta.KillAsync();

        // Nothing is to happen, for longer than a lost replica keeps its vote.
        await Task.Delay(TimeSpan.FromMilliseconds(2 * Goal.GoneMs));
        Assert.Equal(1, await cluster.VotersAsync("db"));
        await cluster.Beta.StartAsync();
        (await alpha.FillAsync("db", 1, seed: 2)).CopyTo(bytes, 0);

        target.MakeRoom();
        Assert.Contains("replica 2 has replaced replica 1", (await alpha.DoAsync("job", move)).Output);
        await cluster.AllHaveAsync("db", bytes);
    });

    [Fact]
    public Task TheOldFilesStayWhileTheSuccessorIsUnavailable() => ApartAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 96, "alpha", "beta", "gamma");
        await cluster.AllHaveAsync("db", bytes);
        string old = (await cluster.ImagesAsync("db"))[2];
        await cluster.Gamma.KillAsync();
        cluster.Slow(3);
        string job = await alpha.BeginAsync("volume", "replace-replica", "db", "3", "--node", "delta");
        await TestCluster.UntilVolumeAsync(
            alpha, "db", volume => !TestCluster.HoldersOf(volume).Contains("gamma", StringComparer.Ordinal),
            "has given the vote of its lost replica away");
        await Task.WhenAll(cluster.Gamma.StartAsync(), cluster.Nodes[3].KillAsync());

        Outcome ended = await alpha.AskAsync("job", job);
        AreSame(bytes, ImageFile.BytesOf(old));
        _ = ended.Refused(6, "is unavailable now", "as an orphan");
        await cluster.Beta.KillAsync();
        (await alpha.AskAsync("node", "drain", "gamma")).Refused(6, "is still needed");
    });

    [Fact]
    public Task TwoChangesAtOnceDoNotAddUp() => OnDisksAsync(3, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 32, "beta");
        await cluster.Gamma.ServeAsync("three");
        byte[] three = [.. await cluster.Gamma.FillAsync("three", 1, seed: 1), .. new byte[63 * Mebibyte]];

        // No change ends while the writer stands still, so the second is asked for three replicas too.
        cluster.Gamma.Freeze();
        string first = await alpha.BeginAsync("volume", "remove-replica", "three", "3", "--yes");
        string second = await alpha.BeginAsync("volume", "remove-replica", "three", "1", "--yes");
        cluster.Gamma.Thaw();
        Outcome[] both = [await alpha.AskAsync("job", first), await alpha.AskAsync("job", second)];
        Assert.Equal(2, await cluster.VotersAsync("three"));
        _ = Assert.Single(both, one => one.Code != 0).Refused(6, "have changed meanwhile");
        await cluster.AllHaveAsync("three", three);
        await alpha.DoAsync("volume", "detach", "three");
        await alpha.DoAsync("volume", "delete", "three", "--yes");

        // The drain gives the unfinished target of a move up, and makes no voter of it.
        (string move, _) = await BeginStuckMoveAsync(cluster);
        await alpha.DoAsync("disk", "drain", "small", "--node", "gamma");
        Assert.NotEqual(0, (await alpha.AskAsync("job", move)).Code);
        Assert.Equal(["beta"], TestCluster.HoldersOf(await cluster.ViewAsync("db")));
        await cluster.AllHaveAsync("db", bytes);
    });

    [Fact]
    public Task ANodeStaysWhileASnapshotNeedsIt() => OnDisksAsync(4, "ext4", async cluster =>
    {
        (TestNode alpha, TestNode delta) = (cluster.Alpha, cluster.Nodes[3]);
        byte[] bytes = await alpha.ServeFullAsync("db", 8, "beta", "delta");
        _ = await alpha.TakeAsync(Of("db", "kept"));

        // These have space for a replica, but not for a copy of the snapshot.
        await Task.WhenAll(cluster.Disks[0].LeaveAsync(70 << 20), cluster.Disks[2].LeaveAsync(70 << 20));
        (await alpha.AskAsync("node", "drain", "delta")).Refused(6, "a needed copy of snapshot db@kept");
        (await alpha.AskAsync("node", "remove", "delta", "--yes")).Refused(6, "db@kept");

        await alpha.DoAsync("node", "drain", "beta", "--drop-snapshots");
        await Wait.UntilAsync(
            async () => (await alpha.GetAsync("volumes/db/snapshots/kept")).GetProperty("copies")
                .GetArrayLength() == 1, () => "beta does not give its copy up");
        await delta.KillAsync();
        (await alpha.AskAsync("node", "remove", "delta", "--yes")).Refused(6, "the last copy", "db@kept");

        await delta.StartAsync();
        cluster.Disks[0].MakeRoom();
        cluster.Disks[2].MakeRoom();
        await Wait.UntilAsync(
            async () => (await alpha.GetAsync("volumes/db/snapshots/kept")).GetProperty("state")
                .ValueEquals("safe"), () => "the snapshot is not copied");
        await alpha.DoAsync("node", "remove", "delta", "--yes");
        AreSame(bytes, await alpha.BytesAsync("db@kept"));
    });

    // The target has space for only a part of the volume.
    private static async Task<(string Job, TestDisk Target)> BeginStuckMoveAsync(TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        await alpha.DoAsync("cluster", "set", "--overcommit", "20");
        await alpha.DoAsync("disk", "remove", "data", "--node", "gamma");
        TestDisk disk = await cluster.AddDiskAsync(cluster.Gamma, "small");
        await disk.LeaveAsync(24 * Mebibyte);
        string job = await alpha.BeginAsync("volume", "replace-replica", "db", "1", "--node", "gamma");
        await Wait.UntilAsync(() => new DriveInfo(disk.Mount).AvailableFreeSpace < 8 * Mebibyte);
        return (job, disk);
    }
}
