using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Work that is stuck says why, can be ended, and leaves nothing behind.</summary>
public sealed class PlannerTests
{
    public PlannerTests() => Assert.SkipUnless(Signals.IsRoot, "mounts need root");

    [Fact]
    public Task AStuckMoveSaysWhyAndCanBeCancelled() => OnDisksAsync(2, "ext4", async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        byte[] bytes = await alpha.ServeFullAsync("db", 32, "alpha");
        await alpha.DoAsync("volume", "detach", "db");
        await beta.DoAsync("disk", "remove", "data");
        TestDisk small = await AddSmallDiskAsync(cluster, beta);
        string job = await alpha.BeginAsync("volume", "replace-replica", "db", "1", "--node", "beta");
        await UntilFullAsync(small);
        await beta.KillAsync();

        await alpha.UntilJobAsync("on node beta makes no progress");
        string wait = $"on node beta makes no progress.*qublk job cancel {job}";
        Assert.Matches(wait, (await alpha.DoAsync("job", job, "--no-wait")).Output);
        JsonElement finding = await alpha.FindingAsync("db", "control-acts");
        Assert.Matches(wait, finding.GetProperty("text").GetString());
        Assert.NotNull((await cluster.ViewAsync("db")).Member("attachment"));

        await alpha.TypeAdviceAsync(finding, "job cancel");
        (await alpha.AskAsync("job", job)).Refused(1, "cancelled");
        await TestCluster.UntilVolumeAsync(
            alpha, "db", volume => volume.Member("attachment") is null, "is detached");
        await UntilOnlyOnAsync(cluster, "alpha/data", bytes);
    });

    [Fact]
    public Task ALaterCommandEndsAStuckMove() => OnDisksAsync(2, "ext4", async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        byte[] bytes = await alpha.ServeFullAsync("db", 32, "beta");
        TestDisk small = await AddSmallDiskAsync(cluster, beta);
        string drain = await beta.BeginAsync("disk", "drain", "data");
        await UntilFullAsync(small);
        await beta.DoAsync("disk", "add", beta.Data);
        (await alpha.AskAsync("job", drain)).Refused(1, "takes replicas again");
        await UntilOnlyOnAsync(cluster, "beta/data", bytes);

        TestDisk fast = await AddSmallDiskAsync(cluster, alpha, "--class", "nvme");
        await alpha.DoAsync("volume", "set", "db", "--class", "nvme");
        await UntilFullAsync(fast);
        await alpha.DoAsync("volume", "set", "db", "--class", "any");
        await alpha.UntilJobAsync("does not need this any more");
        await UntilOnlyOnAsync(cluster, "beta/data", bytes);
    });

    [Fact]
    public Task ACancelledDrainLeavesItsNodeCordoned() => OnDisksAsync(2, "ext4", async cluster =>
    {
        (string drain, _, byte[] bytes) = await BeginStuckDrainAsync(cluster);
        Outcome cancelled = await cluster.Beta.DoAsync("job", "cancel", drain);
        Assert.Contains("qublk node uncordon beta", cancelled.Output);
        await cluster.Alpha.TellsAsync("db", "replica-node-cordoned");
        (await cluster.Alpha.FillAsync("db", 1, seed: 1)).CopyTo(bytes, 0);
        await UntilOnlyOnAsync(cluster, "beta/data", bytes);
    });

    [Fact]
    public Task TheOnlyReplicaMovesAlthoughABlockIsDamaged() => OnDisksAsync(2, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync("db", "--node", "alpha", "--checksums");
        byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);
        await alpha.DoAsync("volume", "detach", "db");
        string old = (await cluster.ImagesAsync("db"))[0];
        await Qublk.ToolAsync("dd", "if=/dev/urandom", $"of={old}", "count=1", "conv=notrunc,fsync");
        await alpha.DoAsync("volume", "replace-replica", "db", "1", "--node", "beta");
        string moved = Assert.Single(await cluster.ImagesAsync("db"));
        AreSame(bytes[4096..], ImageFile.BytesOf(moved)[4096..bytes.Length]);
    });

    [Fact]
    public Task ACancelledScrubStops() => OnTwoHostsAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync(
            new VolumeRequest { Name = "db", SizeBytes = 512 * Mebibyte, Nodes = ["alpha", "beta"] });
        long[] places = ScatteredWrites.Places(0, 512, Mebibyte, blocks: 1);
        await new ScatteredWrites(alpha.SocketOf("db"), "db", places, 1).WriteAsync();
        await TestCluster.UntilInSyncAsync(alpha, "db");
        cluster.Slow(1);
        await alpha.DoAsync("job", "cancel", await alpha.BeginAsync("volume", "scrub", "db"));
        await alpha.UntilLoggedAsync("found no difference; was interrupted");
        _ = await alpha.TellsAsync("db", "scrub-incomplete");
        Assert.DoesNotContain("compared 512 MiB", alpha.ReadLog());

        cluster.Network.Plug(1, isIn: true);
        Assert.Contains("compared 512 MiB", (await alpha.DoAsync("volume", "scrub", "db")).Output);
    });

    [Fact]
    public Task ACancelledRollbackIsNotServedUntilItIsUndone() => OnTwoHostsAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        _ = await alpha.ServeFullAsync("db", 48, "alpha", "beta");
        _ = await alpha.TakeAsync(Of("db", "monday"));
        byte[] present = await alpha.FillAsync("db", 48, seed: 1);
        await cluster.DetachAndCompareAsync(alpha, "db");
        string image = (await cluster.ImagesAsync("db"))[0];

        cluster.Slow(1);
        string job = await alpha.BeginAsync("snapshot", "rollback", "db@monday", "--yes");
        await Wait.UntilAsync(() => !ImageFile.BytesOf(image).SequenceEqual(present));
        cluster.Beta.Freeze();
        await alpha.DoAsync("job", "cancel", job);
        cluster.Network.Plug(1, isIn: true);
        cluster.Beta.Thaw();
        (await alpha.AskAsync("volume", "attach", "db", "--nbd")).Refused(6, "only a part of snapshot");

        await cluster.FollowAsync("db", "restore-failed");
        await alpha.DoAsync("volume", "attach", "db", "--nbd");
        await cluster.AllHaveAsync("db", present);
    });

    [Fact]
    [Trait("Kind", "Long")]
    public async Task WorkThatCannotGoOnHoldsUpNoOther()
    {
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 5, set: node => node.Settings["rebuild"] = "1m");
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode delta) = (cluster.Alpha, cluster.Nodes[3]);
            await delta.DoAsync("disk", "remove", "data");
            TestDisk old = await cluster.AddDiskAsync(delta, "old");
            byte[] five = await alpha.ServeFullAsync("five", 4, "epsilon", "delta", "alpha", "beta", "gamma");
            await cluster.DetachAndCompareAsync(alpha, "five");
            await cluster.AddDiskAsync(delta, "spare");
            byte[] bytes = await alpha.ServeFullAsync("db", 32, "beta");
            TestDisk small = await AddSmallDiskAsync(cluster, cluster.Gamma, "--class", "nvme");
            await alpha.DoAsync("volume", "set", "db", "--class", "nvme");
            await UntilFullAsync(small);
            await cluster.AddDiskAsync(cluster.Gamma, "large", "--class", "nvme");

            // No node is free for epsilon's replica, which has the lowest number.
            await Task.WhenAll(cluster.Nodes[4].KillAsync(), old.UnmountAsync(), small.UnmountAsync());
            await UntilOnlyOnAsync(cluster, "gamma/large", bytes);
            await TestCluster.UntilVolumeAsync(
                alpha, "five",
                volume => PlacesOf(volume) == "alpha/data beta/data delta/spare epsilon/data gamma/data",
                "is rebuilt on the spare disk");
            await cluster.AllHaveAsync("five", five);
        });
    }

    // Alpha is the only voter, so its program leads.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    [Trait("Kind", "Long")]
    public async Task ALeaderOfAnotherReleaseFinishesADrain(bool isUpgrade)
    {
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 2, set: node => node.Program = released);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            if (!isUpgrade)
            {
                await alpha.RestartAsync(Qublk.Command);
                await TestCluster.UntilChangedAsync(alpha);
            }

            (string drain, TestDisk small, byte[] bytes) = await BeginStuckDrainAsync(cluster);
            await alpha.KillAsync();
            small.MakeRoom();
            alpha.Program = isUpgrade ? Qublk.Command : released;
            await alpha.StartAsync();
            await alpha.UntilJobAsync("beta is drained");
            await cluster.Beta.DoAsync("job", drain);
            await UntilOnlyOnAsync(cluster, "alpha/small", bytes);
        });
    }

    private static async Task OnTwoHostsAsync(Func<TestCluster, Task> test)
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, isApart: true);
        await cluster.GuardAsync(() => test(cluster));
    }

    // It has space for only a part of db.
    private static async Task<TestDisk> AddSmallDiskAsync(
        TestCluster cluster, TestNode node, params string[] options)
    {
        await node.DoAsync("cluster", "set", "--overcommit", "20");
        TestDisk disk = await cluster.AddDiskAsync(node, "small", options);
        await disk.LeaveAsync(24 * Mebibyte);
        return disk;
    }

    private static Task UntilFullAsync(TestDisk disk) =>
        Wait.UntilAsync(() => new DriveInfo(disk.Mount).AvailableFreeSpace < 8 * Mebibyte);

    private static async Task<(string Job, TestDisk Target, byte[] Bytes)> BeginStuckDrainAsync(
        TestCluster cluster)
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 32, "beta");
        await alpha.DoAsync("disk", "remove", "data");
        TestDisk small = await AddSmallDiskAsync(cluster, alpha);
        string job = await alpha.BeginAsync("node", "drain", "beta");
        await UntilFullAsync(small);
        return (job, small, bytes);
    }

    private static async Task UntilOnlyOnAsync(TestCluster cluster, string place, byte[] bytes)
    {
        await TestCluster.UntilVolumeAsync(
            cluster.Alpha, "db", volume => PlacesOf(volume) == place, $"is only on {place}");
        await cluster.AllHaveAsync("db", bytes);
    }

    private static string PlacesOf(JsonElement volume) => string.Join(
        ' ',
        volume.GetProperty("replicas").EnumerateArray()
            .Select(one => $"{one.GetProperty("node")}/{one.Member("disk")?.GetString() ?? "data"}")
            .Order(StringComparer.Ordinal));
}
