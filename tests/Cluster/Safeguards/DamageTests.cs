using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A finding of damage lasts until a check clears it.</summary>
public sealed class DamageTests
{
    [Fact]
    public Task NoReplicaLeavesWhileNobodyKnowsWhichIsRight() => WithoutChecksumsAsync(2, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4, "alpha", "beta");
        _ = await alpha.TakeAsync(Of("db", "good"));
        IReadOnlyList<string> images = await cluster.ImagesAsync("db");
        await ImageFile.RotAsync(images[0]);
        (await alpha.AskAsync("volume", "scrub", "db")).Refused(7, "could not repair 4 KiB");
        await alpha.UntilEventAsync(EventKinds.ScrubNotRepaired);
        _ = await alpha.TellsAsync("db", "checksums-off");
        await alpha.DoAsync("volume", "detach", "db");
        await cluster.RestartAllAsync();

        // The cluster looks at both volumes in turn, so it has decided on the first when it is done.
        await alpha.CreateAsync("twin");
        await alpha.DoAsync("volume", "set", "db", "--replicas", "1", "--yes");
        await alpha.DoAsync("volume", "set", "twin", "--replicas", "1", "--yes", "--wait");
        Assert.Equal(2, await cluster.VotersAsync("db"));
        (await alpha.AskAsync("volume", "remove-replica", "db", "2", "--yes")).Refused(6, "has damage");
        (await alpha.AskAsync("node", "drain", "beta")).Refused(6, "has damage");
        (await alpha.AskAsync("snapshot", "create", "db", "--copies", "1")).Refused(6, "replicas differ");
        AreSame(bytes, ImageFile.BytesOf(images[1]));
        Assert.Equal("degraded", await HealthAsync(cluster));
        _ = await alpha.TellsAsync("db", "scrub-not-repaired");

        await alpha.DoAsync("snapshot", "rollback", "db@good", "--yes", "--no-undo");
        await TestCluster.UntilVolumeAsync(
            alpha, "db", volume => TestCluster.HoldersOf(volume).Length == 1, "has one replica");
        await cluster.AllHaveAsync("db", bytes);
    });

    [Fact]
    public Task ASnapshotReportsAReplicaThatDiffers() => WithoutChecksumsAsync(3, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4, "alpha", "beta", "gamma");
        await cluster.AllHaveAsync("db", bytes);
        await alpha.DoAsync("volume", "set", "db", "--quorum", "3", "--wait");
        IReadOnlyList<string> images = await cluster.ImagesAsync("db");
        await ImageFile.RotAsync(images[0]);
        Assert.Contains("differ", (await alpha.DoAsync("snapshot", "create", "db", "--name", "good")).Error);
        await alpha.UntilEventAsync(EventKinds.ReplicasDiffer);
        await alpha.DoAsync("volume", "detach", "db");
        Assert.Equal("degraded", await HealthAsync(cluster));
        AreSame(bytes, await alpha.BytesAsync("db"));
        _ = await cluster.FollowAsync("db", "replica-damaged");
        await cluster.AllHaveAsync("db", bytes);

        // Nobody has found this, and the writer does not read that replica.
        await ImageFile.RotAsync(images[1], Mebibyte);
        await ImageFile.RotAsync(images[2], Mebibyte);
        await alpha.DoAsync("snapshot", "rollback", "db@good", "--yes", "--no-undo", "--full");
        await cluster.AllHaveAsync("db", bytes);
    });

    [Fact]
    public Task ACopyOfKnownDamageOutvotesNobody() => WithoutChecksumsAsync(4, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] bytes = await alpha.ServeFullAsync("db", 4, "alpha", "beta", "delta");
        await cluster.AllHaveAsync("db", bytes);
        await ImageFile.RotAsync((await cluster.ImagesAsync("db"))[0]);
        await alpha.DoAsync("volume", "set", "db", "--quorum", "3", "--wait");
        _ = await alpha.TakeAsync(Of("db", "good"));
        await alpha.DoAsync("volume", "set", "db", "--quorum", "2", "--wait");
        await cluster.Nodes[3].KillAsync();

        await alpha.DoAsync("volume", "replace-replica", "db", "3", "--node", "gamma");
        await cluster.Beta.KillAsync();
        Outcome removal = await alpha.AskAsync("volume", "remove-replica", "db", "2", "--yes");
        await cluster.Beta.StartAsync();
        await Wait.UntilAsync(
            async () => (await alpha.AskAsync("volume", "scrub", "db")).Code == 0, () => "no scrub is clean");

        await cluster.AllHaveAsync("db", bytes);
        _ = removal.Refused(6, "only replica 2 may have the correct data", "--accept-damage");
    });

    [Fact]
    public Task ARollbackMendsWhatAReadHasFound() => OnDisksAsync(1, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 4 * Mebibyte });
        byte[] bytes = await alpha.FillAsync("db", 4, seed: 1);
        _ = await alpha.TakeAsync(Of("db", "good"));
        await ImageFile.RotAsync((await cluster.ImagesAsync("db"))[0]);
        using (NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default))
        {
            await NbdRequests.FailsAsync(client.ReadAsync(0, new byte[4096]));
        }

        await alpha.DoAsync("volume", "detach", "db");
        await Wait.UntilAsync(async () => await HealthAsync(cluster) == "degraded", () => "it is not stored");
        await cluster.RestartAllAsync();
        Assert.NotEqual(0, (await alpha.AskAsync("volume", "scrub", "db")).Code);
        await Wait.UntilAsync(async () => await HealthAsync(cluster) == "degraded", () => "it is forgotten");

        await alpha.DoAsync("snapshot", "rollback", "db@good", "--yes", "--no-undo");
        await Wait.UntilAsync(async () => await HealthAsync(cluster) == "detached", () => "it is not mended");
        AreSame(bytes, await alpha.BytesAsync("db"));
    });

    [Fact]
    public Task ADamagedSnapshotIsNoSource() => OnDisksAsync(2, "xfs", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] taken = await alpha.ServeFullAsync("db", 4);
        _ = await alpha.TakeAsync(Of("db", "old"));
        byte[] present = await alpha.FillAsync("db", 4, seed: 1);
        await ImageFile.RotAsync(SnapshotCluster.ImageOf(alpha, "old")!);
        await alpha.DoAsync("volume", "create", "clone", "--from", "db@old");
        Assert.All(await cluster.ImagesAsync("clone"), image => AreSame(taken, ImageFile.BytesOf(image)));

        await Task.WhenAll(
            cluster.Nodes.Select(one => ImageFile.RotAsync(SnapshotCluster.ImageOf(one, "old")!)));
        (await alpha.AskAsync("volume", "scrub", "db")).Refused(7, "db@old on node alpha");
        await alpha.DoAsync("volume", "detach", "db");
        await cluster.RestartAllAsync();
        Assert.Contains("at-risk, damaged on", (await alpha.DoAsync("snapshot", "list")).Output);
        _ = await alpha.TellsAsync("db", "snapshots-damaged");
        (await alpha.AskAsync("volume", "create", "second", "--from", "db@old")).Refused(7, "is damaged");
        (await alpha.AskAsync("snapshot", "rollback", "db@old", "--yes")).Refused(7, "is damaged");
        AreSame(present, await alpha.BytesAsync("db"));
    });

    [Fact]
    public Task ARestartOfTheWriterRepairsRotBesideAWrite() => OnDisksAsync(3, "ext4", async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibyte });
        byte[] bytes = await alpha.FillAsync("db", 1, seed: 1);
        await cluster.AllHaveAsync("db", bytes);
        await ImageFile.RotAsync((await cluster.ImagesAsync("db")).Single(
            image => image.StartsWith(alpha.Data, StringComparison.Ordinal)));
        using (NbdClient client = await NbdClient.ConnectAsync(alpha.SocketOf("db"), "db", default))
        {
            const int Beside = Mebibyte / 2;
            Assert.Equal(0u, await client.WriteAsync(Beside, bytes.AsMemory(Beside, 4096), isFua: false));
        }

        await alpha.RestartAsync(alpha.Program);
        await TestCluster.UntilServedAsync(alpha, "db", alpha);
        Assert.Equal(StoredContent.Of(bytes), await StoredContent.OfAsync(alpha.SocketOf("db"), "db"));
        await cluster.AllHaveAsync("db", bytes);
    });

    // One node stays on release 0.5, so that the cluster's level does not rise.
    private static async Task WithoutChecksumsAsync(int nodes, Func<TestCluster, Task> test)
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        string[] released = await ReleasedProgram.CommandAsync();
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes, diskMebibytes: 400, filesystem: "ext4",
            set: node => (node.Program, node.Settings["snapshot_room"]) = (released, "20%"));
        await cluster.GuardAsync(async () =>
        {
            await Task.WhenAll(cluster.Nodes.SkipLast(1).Select(node => node.RestartAsync(Qublk.Command)));
            await cluster.RestartAllAsync();
            await test(cluster);
        });
    }

    private static async Task<string?> HealthAsync(TestCluster cluster) =>
        (await cluster.ViewAsync("db")).GetProperty("health").GetString();
}
