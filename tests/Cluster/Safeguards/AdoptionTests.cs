using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>Disks that outlive their host's data directory, or move to another path.</summary>
public sealed class AdoptionTests
{
    private static readonly string[] s_all = ["alpha", "beta", "gamma"];

    [Fact]
    public Task AReplacedHostKeepsTheReplicasAndSnapshotsOfItsOtherDisk() => RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
        byte[] system = await alpha.ServeFullAsync("system", 2, s_all);
        TestDisk disk = await cluster.AddDiskAsync(gamma, "fast", "--class", "nvme");
        await alpha.DoAsync("disk", "add", alpha.Data, "--class", "nvme");
        await cluster.Beta.DoAsync("disk", "add", cluster.Beta.Data, "--class", "nvme");
        await alpha.ServeAsync("db", "--class", "nvme");
        await gamma.ServeAsync("one", "--class", "nvme", "--node", "gamma");
        await alpha.ServeAsync("far", "--class", "nvme", "--node", "gamma");
        byte[] db = await alpha.FillAsync("db", 64, seed: 1);
        byte[] first = await gamma.FillAsync("one", 2, seed: 2);
        await alpha.TakeAsync(Of("one", "first"));
        await alpha.TakeAsync(Of("one", "unwanted"));
        byte[] one = await gamma.FillAsync("one", 3, seed: 3);
        await UntilColdAsync(gamma, (await cluster.ImagesAsync("db"))
            .Single(path => path.Contains("/fast/", StringComparison.Ordinal)));

        await LoseAsync(cluster);
        (await alpha.FillAsync("db", 2, seed: 4)).CopyTo(db, 0);
        Task<byte[]> waiting = alpha.FillAsync("far", 1, seed: 5);
        await alpha.DoAsync("snapshot", "delete", "one@unwanted", "--yes");
        Assert.Contains("disk fast is intact", (await alpha.AskAsync("volume", "explain", "far")).Output);
        Assert.Contains($"qublk disk add {disk.Mount}\n", await ReplaceAsync(cluster, "--no-wait"));
        await alpha.UntilJobAsync("it needs disk fast");
        Assert.DoesNotMatch(
            "systemctl|--replaces", (await alpha.AskAsync("volume", "explain", "one")).Output);

        await cluster.FollowAsync("one", "replica-file-missing");
        await alpha.UntilJobAsync("has taken the place of the lost node");
        await TestCluster.UntilServedAsync(alpha, "one", gamma);
        await TestCluster.UntilInSyncAsync(alpha, "db");
        await HasCopiedAsync(gamma, "db", mebibytes: 2);
        await cluster.AllHaveAsync("db", db);
        await cluster.AllHaveAsync("system", system);
        AreSame(await waiting, (await alpha.BytesAsync("far"))[..Mebibyte]);
        await cluster.AllHaveAsync("one", [.. one, .. new byte[61 * Mebibyte]]);
        AreSame(first, (await alpha.BytesAsync("one@first"))[..first.Length]);
        await gamma.UntilLoggedAsync("one@unwanted on node gamma was deleted");
        Assert.Equal(["one@first"], await alpha.NamesAsync());
        Assert.Single(Directory.GetFiles(gamma.FolderOf(null), "*.img"));
    });

    [Fact]
    public Task AnAdoptedDiskLearnsWhatHasHappenedToItsVolumes() => RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
        await gamma.DoAsync("disk", "remove", "data");
        TestDisk disk = await cluster.AddDiskAsync(gamma, "big");
        byte[] db = await alpha.ServeFullAsync("db", 4, s_all);
        await alpha.TakeAsync(Of("db", "first"));
        await alpha.FillAsync("db", 4, seed: 1);
        await alpha.CreateAsync("pair", "--node", "alpha", "--node", "gamma", "--degrade", "auto");
        await alpha.DoAsync("volume", "attach", "pair", "--nbd", "--wait");
        await alpha.ServeFullAsync("fewer", 1, s_all);
        await alpha.CreateAsync("gone");

        await LoseAsync(cluster);
        byte[] pair = await alpha.FillAsync("pair", 1, seed: 2);
        await ReplaceAsync(cluster, "--no-wait");
        await alpha.DoAsync("volume", "detach", "db");
        await alpha.DoAsync("snapshot", "rollback", "db@first", "--yes");
        await alpha.DoAsync("volume", "resize", "db", "8M");
        await alpha.DoAsync("volume", "remove-replica", "fewer", "3", "--yes");
        await alpha.DoAsync("volume", "delete", "gone", "--yes");
        (await alpha.AskAsync("disk", "add", disk.Mount)).Refused(6, "holds replicas of another node");
        (await gamma.AskAsync("disk", "add", disk.Mount, "--name", "b")).Refused(6, "belongs to disk big");

        await gamma.DoAsync("disk", "add", disk.Mount);
        await cluster.AllHaveAsync("db", [.. db, .. new byte[4 * Mebibyte]]);
        await cluster.AllHaveAsync("pair", [.. pair, .. new byte[63 * Mebibyte]]);
        await Wait.UntilAsync(async () => await cluster.VotersAsync("pair") == 2, () => "one stays excluded");
        Assert.Equal(4, Directory.GetFiles(gamma.FolderOf("big"), "*.img").Length);
        await gamma.DoAsync("node", "clean", "gamma", "--force");
        Assert.Equal(2, Directory.GetFiles(gamma.FolderOf("big"), "*.img").Length);
        Assert.Empty(Directory.GetFiles(gamma.FolderOf(null)));
    });

    [Fact]
    public Task ADiskMovesUnderItsWriterAndAnOldCopyOfItCatchesUp() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.DoAsync("disk", "remove", "data");
        TestDisk disk = await cluster.AddDiskAsync(alpha, "big");
        TestDisk moved = cluster.MountPoint(alpha, "moved"), copy = cluster.MountPoint(alpha, "copy");
        byte[] db = await alpha.ServeFullAsync("db", 8, s_all);
        byte[] one = await alpha.ServeFullAsync("one", 1, "alpha");
        await alpha.TakeAsync(Of("one", "first"));
        string image = (await cluster.ImagesAsync("db"))[0];
        await UntilColdAsync(alpha, image);
        await disk.CopyToAsync(copy);
        (await alpha.AskAsync("disk", "add", copy.Mount)).Refused(6, $"still mounted at {disk.Mount}");

        await disk.MoveToAsync(moved);
        await AddAsync(moved, written: 6);
        await TestCluster.UntilInSyncAsync(alpha, "one");
        byte[] later = await alpha.FillAsync("one", 1, seed: 9);
        await alpha.TakeAsync(Of("one", "second"));
        AreSame(later, await alpha.BytesAsync("one@second"));
        AreSame(one, await alpha.BytesAsync("one@first"));
        await alpha.DoAsync("volume", "detach", "one");

        // Nothing could show what the copy of an only replica lacks.
        await moved.UnmountAsync();
        await alpha.TellsAsync("db", "replica-file-missing");
        (await alpha.AskAsync("disk", "add", copy.Mount)).Refused(6, "is a copy of a replica's file");
        string id = (await cluster.ViewAsync("one")).GetProperty("id").GetString()!;
        Array.ForEach(Directory.GetFiles(copy.Mount, $"{id}-*", SearchOption.AllDirectories), File.Delete);
        await AddAsync(copy, written: 1);

        async Task AddAsync(TestDisk place, int written)
        {
            await alpha.TellsAsync("db", "replica-file-missing");
            (await alpha.FillAsync("db", written, seed: written)).CopyTo(db, 0);
            Assert.Contains(
                $"disk big at {place.Mount}", (await alpha.DoAsync("disk", "add", place.Mount)).Output);
            await TestCluster.UntilInSyncAsync(alpha, "db");
            AreSame(db, ImageFile.BytesOf(place.Mount + image[disk.Mount.Length..]));
        }
    });

    [Fact]
    public Task ADiskThatWasLostWithItsHostIsReplacedLikeAnyOther() => RunAsync(async cluster =>
    {
        TestNode gamma = cluster.Gamma;
        await gamma.DoAsync("disk", "remove", "data");
        TestDisk disk = await cluster.AddDiskAsync(gamma, "old");
        byte[] db = await cluster.Alpha.ServeFullAsync("db", 2, s_all);
        await LoseAsync(cluster);
        await disk.UnmountAsync();

        Assert.Contains("qublk disk drain old", await ReplaceAsync(cluster, "--no-wait"));
        (await gamma.AskAsync("disk", "add", disk.Mount)).Refused(6, "is not mounted");
        await gamma.UntilJobAsync("has taken the place of the lost node");
        string[] join =
            ["node", "join", await cluster.TokenAsync(), "--replaces", "gamma", "--if-not-exists"];
        Assert.Equal(8, (await gamma.AskAsync([.. join, "--timeout", "1s"])).Code);
        Task joined = gamma.DoAsync(join);
        await cluster.AddDiskAsync(gamma, "new");
        await gamma.DoAsync("disk", "drain", "old");
        await joined;
        await gamma.DoAsync("disk", "remove", "old");
        await cluster.AllHaveAsync("db", db);

        // It turns up after all, and its files can be freed.
        await disk.MountAgainAsync();
        await gamma.DoAsync("disk", "add", disk.Mount);
        await gamma.DoAsync("node", "clean", "gamma");
        Assert.Empty(Directory.GetFiles(gamma.FolderOf("old"), "*.img"));

        await TestCluster.UntilAsync(
            gamma, status => status.GetProperty("nodes").GetArrayLength() == 3, "the old node is removed");
        await TestCluster.UntilVotersAsync(cluster.Alpha, 3);
        await LoseAsync(cluster);
        await ReplaceAsync(cluster, "--without-disks");
        AreSame(db, ImageFile.BytesOf(Directory.GetFiles(gamma.FolderOf(null), "*.img").Single()));
    });

    [Fact]
    public Task CopiedFilesAreAdoptedOnlyOnTheOperatorsWord() => RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.DoAsync("disk", "remove", "data");
        TestDisk disk = await cluster.AddDiskAsync(alpha, "big"), copy = cluster.MountPoint(alpha, "copy");
        byte[] one = await alpha.ServeFullAsync("one", 1, "alpha");
        await alpha.DoAsync("volume", "detach", "one");
        string image = copy.Mount + (await cluster.ImagesAsync("one"))[0][disk.Mount.Length..];
        await alpha.KillAsync();
        await copy.MountExt4Async(512);
        await Qublk.ToolAsync("cp", "--archive", $"{disk.Mount}/.", copy.Mount);
        await disk.UnmountAsync();
        await alpha.StartAsync();
        await TestCluster.UntilVotersAsync(alpha, 3);

        (await alpha.AskAsync("disk", "add", copy.Mount)).Refused(6, "is a copy of a replica's file");
        await alpha.DoAsync("replica", "accept", image);
        await alpha.DoAsync("disk", "add", copy.Mount);
        await alpha.DoAsync("volume", "attach", "one", "--nbd", "--wait");
        AreSame(one, ImageFile.BytesOf(image));
    });

    private static async Task RunAsync(Func<TestCluster, Task> test)
    {
        Assert.SkipUnless(Signals.IsRoot, "loop devices need root");
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(() => test(cluster));
    }

    private static async Task LoseAsync(TestCluster cluster)
    {
        await cluster.Gamma.DestroyAsync();
        await cluster.UntilMissedAsync(cluster.Gamma);
        await TestCluster.UntilAsync(
            cluster.Alpha, status => status.Member("leader")?.GetString() is "alpha" or "beta", "is led");
    }

    private static async Task<string> ReplaceAsync(TestCluster cluster, params string[] options)
    {
        await cluster.Gamma.StartAsync();
        return (await cluster.Gamma.DoAsync(
            ["node", "join", await cluster.TokenAsync(), "--replaces", "gamma", .. options])).Error;
    }

    // What is hot when a host is lost has to be compared too.
    internal static Task UntilColdAsync(TestNode node, string image) => Wait.UntilAsync(
        async () => (await node.DoAsync("replica", "inspect", image, "--json")).Json
            .GetProperty("intentBytes").GetInt64() == 0,
        () => $"{image} keeps its intents");

    private static async Task HasCopiedAsync(TestNode node, string volume, int mebibytes)
    {
        using AdminClient client = node.Client();
        ReplicaCounters counted = (await client.CallAsync(ClusterApi.Load, default)).Nodes
            .Single(one => one.Node == node.Name).Replicas.Single(one => one.Volume == volume);
        Assert.InRange(counted.WrittenBytes, mebibytes * Mebibyte, 2 * mebibytes * Mebibyte);
    }
}
