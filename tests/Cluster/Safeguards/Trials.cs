using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Testing.Network;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>What the tests of the safeguards share.</summary>
internal static class Trials
{
    /// <summary>Runs a test on nodes that each have a filesystem of their own.</summary>
    public static async Task OnDisksAsync(
        int nodes, string kind, Func<TestCluster, Task> test, string snapshotShare = "20%")
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes, diskMebibytes: 400, filesystem: kind,
            set: node => node.Settings["snapshot_room"] = snapshotShare);
        await cluster.GuardAsync(() => test(cluster));
    }

    /// <summary>Runs a test on nodes that have a network between them.</summary>
    public static async Task ApartAsync(
        Func<TestCluster, Task> test, int nodes = 4, Action<TestNode>? set = null)
    {
        Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");
        await using TestCluster cluster = await TestCluster.StartAsync(nodes, isApart: true, set: set);
        await cluster.GuardAsync(() => test(cluster));
    }

    /// <summary>Lets a node receive so slowly that a copy to it lasts.</summary>
    public static void Slow(this TestCluster cluster, int node) => cluster.Network.Spoil(
        node, LineFaults.None, new LineFaults(TimeSpan.FromMilliseconds(100), LostPermille: 10));

    /// <summary>Serves a volume with replicas on some nodes, fills it, and returns its bytes.</summary>
    public static async Task<byte[]> ServeFullAsync(
        this TestNode host, string volume, int mebibytes, params string[] nodes)
    {
        await host.ServeAsync(
            new VolumeRequest { Name = volume, SizeBytes = mebibytes << 20, Nodes = nodes });
        return await host.FillAsync(volume, mebibytes, seed: mebibytes);
    }

    public static async Task<JsonElement> ViewAsync(this TestCluster cluster, string volume) =>
        (await cluster.Alpha.GetAsync($"volumes/{volume}/explain")).GetProperty("volume");

    public static async Task<IReadOnlyList<string>> ImagesAsync(this TestCluster cluster, string volume) =>
        cluster.ImagesOf(await cluster.ViewAsync(volume));

    /// <summary>Waits until every replica's image has these bytes.</summary>
    public static async Task AllHaveAsync(this TestCluster cluster, string volume, byte[] bytes)
    {
        foreach (string image in await cluster.ImagesAsync(volume))
        {
            await Wait.UntilAsync(
                () => Task.FromResult(ImageFile.BytesOf(image).SequenceEqual(bytes)),
                () => $"{image} has other bytes");
        }
    }

    /// <summary>How many replicas vote.</summary>
    public static async Task<int> VotersAsync(this TestCluster cluster, string volume) =>
        (await cluster.ViewAsync(volume)).GetProperty("replicas").EnumerateArray()
            .Count(one => one.GetProperty("decides").GetBoolean());

    /// <summary>Begins a job, and returns its number.</summary>
    public static async Task<string> BeginAsync(this TestNode node, params string[] command) =>
        (await node.DoAsync([.. command, "--no-wait", "--json"])).Json.GetProperty("id").ToString();

    /// <summary>Waits until the title or the present step of a job has some words.</summary>
    public static Task UntilJobAsync(this TestNode node, string words) => TestCluster.UntilAsync(
        node, status => $"{status.Member("jobs")}".Contains(words, StringComparison.Ordinal),
        $"a job says '{words}'");

    public static async Task RestartAllAsync(this TestCluster cluster)
    {
        await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
        await Task.WhenAll(cluster.Nodes.Select(node => node.StartAsync()));
        await TestCluster.UntilAsync(
            cluster.Alpha, status => status.Member("leader") is not null && status.GetProperty("nodes")
                .EnumerateArray().All(node => node.GetProperty("isReachable").GetBoolean()), "all are back");

        // A node that was killed before it had saved the record of a replica opens that one later.
        await TestCluster.UntilAsync(
            cluster.Alpha, status => status.GetProperty("volumes").EnumerateArray()
                .SelectMany(volume => volume.GetProperty("replicas").EnumerateArray())
                .All(replica => replica.GetProperty("stage").GetString() is not ("unknown" or "closed")),
            "all replicas are open");
    }
}
