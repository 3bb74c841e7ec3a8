using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Standbys;

/// <summary>A group follows a load whose every moment can be told, through faults on both sides.</summary>
[Trait("Kind", "Sites")]
public sealed class SiteFaultTests
{
    private static readonly string[] s_volumes = ["db", "log"];

    [Fact]
    public Task APromotionGivesOneMomentOnXfs() => PromoteAfterFaultsAsync("xfs");

    [Fact]
    [Trait("Kind", "Long")]
    public Task APromotionGivesOneMomentOnExt4() => PromoteAfterFaultsAsync("ext4");

    private static Task PromoteAfterFaultsAsync(string kind) => RunAsync(kind, async (sites, load, file) =>
    {
        Func<TestNode, Task>[] faults =
        [
            _ => Task.Run(sites.Cut),
            _ => sites.A.Beta.KillAsync(),
            writer => writer.KillAsync(),
            _ => Task.WhenAll(sites.B.Nodes.Select(node => node.KillAsync())),
        ];
        sites.Connect(lostPermille: 5);
        foreach (Func<TestNode, Task> fault in faults)
        {
            await sites.B.Alpha.DoAsync(
                "standby", "create", "db,log", "--from", file, "--every", "1s", "--wait");
            long[] before = load.Counts;
            await TwoSites.CaughtUpAsync(sites.B.Alpha);
            DateTimeOffset said = TwoSites.PointOf(await TwoSites.StandbyAsync(sites.B.Alpha));

            // The limit stretches the round, so that the fault finds it half written.
            await sites.B.Alpha.DoAsync("standby", "set", "db", "--limit-bandwidth", "64K");
            await fault(await WriterAsync(sites.B));
            await StartAsync(sites.B.Nodes.Any(node => node.IsRunning) ? [] : sites.B.Nodes);
            TestNode asked = sites.B.Nodes.First(node => node.IsRunning);
            JsonElement promoted = await PromoteAsync(asked);
            Assert.True(TwoSites.PointOf(promoted) >= said, $"the status had said {said:O}: {promoted}");
            load.Check(await ImagesAsync(asked), before, load.Counts);
            sites.Connect(lostPermille: 5);
            await StartAsync([.. sites.A.Nodes, .. sites.B.Nodes]);
        }
    });

    [Fact]
    [Trait("Kind", "Long")]
    public Task AStandbyGoesOnThroughChangesOnBothSides() => RunAsync("xfs", async (sites, load, file) =>
    {
        (TestNode a, TestNode b) = (sites.A.Beta, sites.B.Alpha);
        await b.DoAsync(
            "standby", "create", "db,log", "--from", file, "--every", "1s", "--keep", "2", "--wait");
        await a.DoAsync("snapshot", "create", "db,log", "--name", "early");
        await sites.A.Alpha.KillAsync();
        await Task.WhenAll(
            s_volumes.Select(name => a.DoAsync("volume", "attach", name, "--nbd", "--takeover", "--yes")));
        load.MoveTo(a);
        await load.GoOnAsync();
        await TwoSites.CaughtUpAsync(b);
        await sites.A.Alpha.StartAsync();
        await TestCluster.UntilInSyncAsync(a, "db");
        await a.DoAsync("volume", "remove-replica", "db", "3", "--yes");
        await a.DoAsync("volume", "add-replica", "db");
        await a.DoAsync("volume", "resize", "db", "12M");
        await sites.B.Gamma.KillAsync();
        await TwoSites.CaughtUpAsync(b);

        sites.Cut();
        await b.TellsAsync("db", "standby-behind");
        sites.Connect();
        await load.DisposeAsync();
        _ = await a.FillAsync("db", 12, seed: 1);
        await TwoSites.CaughtUpAsync(b);
        await Task.WhenAll(s_volumes.Select(volume => a.DoAsync("volume", "detach", volume)));
        await a.DoAsync("snapshot", "rollback", "db,log@early", "--yes");
        await Wait.UntilAsync(
            async () => (await b.AskAsync("standby", "promote", "db")).Code == 0, () => "it is not promoted");
        Assert.Equal(await ImagesAsync(a), await ImagesAsync(b));

        // Two, the first of each hour, and one that was not yet expired.
        Assert.InRange((await b.NamesAsync()).Count(name => name[0] == 'd'), 2, 5);
    });

    [Fact]
    [Trait("Kind", "Long")]
    public Task ARoundWithoutRoomKeepsThePoint() => TwoSites.RunAsync("xfs", async sites =>
    {
        const int Mebibytes = 64;
        (TestNode a, TestNode b) = (sites.A.Alpha, sites.B.Alpha);
        await a.ServeAsync(ChainLoad.Volume("db") with { SizeBytes = Mebibytes << 20 });
        _ = await a.FillAsync("db", Mebibytes, seed: 1);
        await b.DoAsync(
            "standby", "create", "db", "--from", await TwoSites.AccessAsync(a, "site-b", "db"), "--wait",
            "--every", "1s", "--keep", "1", "--keep-hourly", "0", "--limit-bandwidth", "10M");

        byte[] whole = await RewriteAsync([sites.B.Disks[0]], seed: 2);
        await TwoSites.CaughtUpAsync(b);

        _ = await RewriteAsync(sites.B.Disks.Skip(1), seed: 3);
        await TwoSites.UntilAsync(
            b, standby => $"{standby.Member("problem")}".Contains("not enough space"), "has no room");
        sites.Cut();
        _ = await PromoteAsync(b);
        Assert.Equal(whole, await b.BytesAsync("db"));

        // One round gets all new bytes, and these disks have room for a quarter, above their reserve.
        async Task<byte[]> RewriteAsync(IEnumerable<TestDisk> tight, int seed)
        {
            await TwoSites.CaughtUpAsync(b);
            await Wait.UntilAsync(() => sites.B.Nodes.All(node => node.SnapshotCount() <= 1));
            sites.Cut();
            byte[] bytes = await a.FillAsync("db", Mebibytes, seed);
            await Task.WhenAll(tight.Select(
                disk => disk.LeaveAsync((new DriveInfo(disk.Mount).TotalSize / 8) + (Mebibytes << 18))));
            sites.Connect();
            return bytes;
        }
    });

    private static Task RunAsync(string kind, Func<TwoSites, ChainLoad, string, Task> test) =>
        TwoSites.RunAsync(kind, async sites =>
        {
            TestNode host = sites.A.Alpha;
            await Task.WhenAll(s_volumes.Select(volume => host.ServeAsync(ChainLoad.Volume(volume))));
            await using var load =
                new ChainLoad((host, "db"), (host, "log")) { Pause = TimeSpan.FromMilliseconds(10) };
            await test(sites, load, await TwoSites.AccessAsync(host, "site-b", "db,log"));
        });

    private static Task StartAsync(IEnumerable<TestNode> nodes) =>
        Task.WhenAll(nodes.Where(node => !node.IsRunning).Select(node => node.StartAsync()));

    private static Task<byte[][]> ImagesAsync(TestNode node) =>
        Task.WhenAll(s_volumes.Select(volume => node.BytesAsync(volume)));

    // The node on which a round has written to the first volume, and not yet finished.
    private static async Task<TestNode> WriterAsync(TestCluster cluster)
    {
        string? name = null;
        await TestCluster.UntilVolumeAsync(
            cluster.Alpha, "db", one => one.GetProperty("standby").GetProperty("isReceiving").GetBoolean() &&
                one.Member("filledBytes") is not null &&
                (name = one.Member("attachment")?.GetProperty("node").GetString()) is not null,
            "is being written");
        return cluster.Nodes.First(node => node.Name == name);
    }

    // The metadata may have no leader yet.
    private static async Task<JsonElement> PromoteAsync(TestNode node)
    {
        await Wait.UntilAsync(
            async () => (await node.AskAsync("volume", "label", "db", "probe=1")).Code == 0,
            () => "the metadata has no leader");
        return (await node.DoAsync("standby", "promote", "db", "--force", "--yes", "--json")).Json;
    }
}
