using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Safeguards;
using Ublk.Tests.Cluster.Services;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Accepted work is finished or undone, whichever daemon dies.</summary>
public sealed class JobTests
{
    [Fact]
    public async Task TheNextLeaderFinishesWhatADeadOneHadAccepted()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            (TestNode beta, TestNode delta) = (cluster.Beta, cluster.Nodes[3]);
            await beta.DoAsync(
                "volume", "create", "db", "--size", "256M", "--node", "beta", "--node", "gamma");
            await beta.DoAsync("volume", "create", "idle", "--size", "8M", "--node", "gamma");
            await beta.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(beta.SocketOf("db"), "db");
            TestNode leader = await cluster.LeaderAsync(cluster.Beta);

            // While their target is down, the jobs cannot end before their leader does.
            await delta.KillAsync();
            string add = await leader.BeginAsync("volume", "add-replica", "db", "--node", "delta");
            string replace =
                await leader.BeginAsync("volume", "replace-replica", "idle", "1", "--node", "delta");
            Assert.Equal(add, await beta.BeginAsync("volume", "add-replica", "db", "--node", "delta"));
            await TestCluster.UntilVolumeAsync(
                beta, "db", volume => TestCluster.HoldersOf(volume).Length == 3, "has a learner");
            JsonElement shown = await leader.GetAsync($"jobs/{replace}");
            Assert.Equal(
                "replica-replacement idle 1",
                $"{shown.Member("kind")} {shown.GetProperty("volumes")[0]} {shown.Member("replica")}");
            await leader.KillAsync();
            await delta.StartAsync();
            await leader.StartAsync();
            foreach (TestNode node in cluster.Nodes)
            {
                Assert.Contains("replica 3 now counts", (await node.DoAsync("job", add)).Output);
            }

            Assert.Contains("replica 2 has replaced replica 1", (await delta.DoAsync("job", replace)).Output);
            JsonElement idle = (await delta.VolumeAsync("idle"))!.Value;
            Assert.Equal("delta", Assert.Single(TestCluster.HoldersOf(idle)));
            Assert.Null(idle.Member("attachment"));

            await DrainAsync(cluster);

            // The writer dies during a scrub, or just after it.
            await load.FinishAsync();
            string scrub = await beta.BeginAsync("volume", "scrub", "db");
            await beta.KillAsync();
            await beta.StartAsync();
            Assert.Contains("compared", (await delta.DoAsync("job", scrub)).Output);
            await cluster.DetachAndCompareAsync(beta, "db");
        });
    }

    [Fact]
    public async Task AChangeThatFailsIsUndoneAndOrphansGoOnlyWhenTheirVolumeIsWhole()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode gamma) = (cluster.Alpha, cluster.Gamma);
            string[] volumes = ["first", "second"];
            foreach (string volume in volumes)
            {
                await alpha.DoAsync(
                    "volume", "create", volume, "--size", "8M", "--node", "alpha", "--node", "beta", "--node",
                    "gamma");
            }

            string[] images = [.. (await alpha.GetAsync("volumes")).EnumerateArray()
                .Select(volume => cluster.ImagesOf(volume)[2])];
            await gamma.KillAsync();
            await Task.WhenAll(volumes.Select(
                volume => alpha.DoAsync("volume", "remove-replica", volume, "3", "--yes")));
            await alpha.DoAsync("volume", "delete", "second", "--yes");
            await gamma.StartAsync();

            // A file is in the way of the new replica.
            string blocked = images[0].Replace("-3.img", "-4.img", StringComparison.Ordinal);
            _ = Directory.CreateDirectory(blocked);
            Outcome failed = await alpha.AskAsync("volume", "add-replica", "first");
            Assert.True(failed.Code != 0 && failed.Error.Contains("the change was undone"), failed.Text);
            Assert.Equal(2, TestCluster.HoldersOf((await alpha.VolumeAsync("first"))!.Value).Length);
            Directory.Delete(blocked);

            Assert.Matches(
                "orphans of .*first.*qublk node clean gamma", (await gamma.DoAsync("status")).Output);
            await alpha.DoAsync("volume", "set", "first", "--quorum", "1");
            await cluster.Beta.KillAsync();
            (await alpha.AskAsync("node", "clean", "gamma"))
                .Refused(6, "first is not healthy", "was deleted");
            Assert.All(images, image => Assert.True(File.Exists(image)));

            // The daemon that was asked dies while a resize waits for beta. The leader finishes it.
            Task<Outcome> resize = gamma.AskAsync("volume", "resize", "first", "16M");
            await TestCluster.UntilVolumeAsync(
                alpha, "first", volume => volume.GetProperty("isChanging").GetBoolean(), "is changing");
            await gamma.KillAsync();
            Assert.NotEqual(0, (await resize).Code);
            gamma.Settings["orphans"] = "1s";
            await Task.WhenAll(cluster.Beta.StartAsync(), gamma.StartAsync());
            await Wait.UntilAsync(() => Task.FromResult(!File.Exists(images[0])), () => "the orphan stays");
            await TestCluster.UntilVolumeAsync(
                alpha, "first", volume => volume.Member("attachment") is null &&
                    cluster.ImagesOf(volume).All(image => new FileInfo(image).Length == 16 << 20),
                    "has grown");
            Assert.True(File.Exists(images[1]));
            await alpha.DoAsync("node", "clean", "gamma", "--force");
            Assert.False(File.Exists(images[1]));
        });
    }

    [Fact]
    public async Task AVolumeThatIsDetachedWhileItsMoveIsQueuedStaysDetached()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2, set: HookTests.Install);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            foreach (string volume in (string[])["a", "b", "c"])
            {
                await alpha.DoAsync("volume", "create", volume, "--size", "8M", "--node", "alpha");
                await cluster.Beta.DoAsync("volume", "attach", volume, "--nbd");
            }

            // While its hook runs, the drain stays at its first volume.
            string hanging = HookTests.Touch(cluster.Beta, "hang-stop-a");
            string drain = await alpha.BeginAsync("node", "drain", "beta");
            await HookTests.UntilSaidAsync(cluster.Beta, "stop a");
            await cluster.Beta.DoAsync("volume", "detach", "b");
            File.Delete(hanging);

            Assert.Contains("beta is drained", (await alpha.DoAsync("job", drain)).Output);
            Assert.Null((await alpha.VolumeAsync("b"))!.Value.Member("attachment"));
            await TestCluster.UntilServedAsync(alpha, "a", alpha);
            await TestCluster.UntilServedAsync(alpha, "c", alpha);
        });
    }

    // The leader dies during the copy, unless this host is fast enough to finish it first.
    private static async Task DrainAsync(TestCluster cluster)
    {
        await WriteLatency.FillAsync(cluster.Beta, "db", "--offset=64m", "--size=192m");
        TestNode leader = await cluster.LeaderAsync(cluster.Beta);
        string drain = await leader.BeginAsync("node", "drain", "gamma");
        await TestCluster.UntilVolumeAsync(
            leader, "db", volume => volume.GetProperty("replicas").EnumerateArray().Any(
                replica => replica.GetProperty("node").GetString() == "alpha" &&
                    replica.GetProperty("stage").GetString() is "resyncing" or "in-sync"), "is being copied");
        await leader.KillAsync();
        await leader.StartAsync();
        Assert.Contains("gamma is drained", (await cluster.Nodes[3].DoAsync("job", drain)).Output);
        await TestCluster.UntilInSyncAsync(cluster.Beta, "db");
        Assert.Equal(
            "beta delta alpha",
            string.Join(' ', TestCluster.HoldersOf((await cluster.Beta.VolumeAsync("db"))!.Value)));
    }
}
