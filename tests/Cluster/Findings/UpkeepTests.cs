using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Findings;

/// <summary>
/// The cluster keeps the replicas and the scrubs that were asked for, and says where it cannot.
/// </summary>
public sealed class UpkeepTests
{
    [Fact]
    public async Task AVolumeBeginsDegradedAndGetsTheNumberOfReplicasThatIsSet()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await cluster.Gamma.TerminateAsync();
            Assert.Equal((409, "too-few-nodes"),
                await alpha.RefusalOfAsync("POST", "volumes", """{"name":"db","sizeBytes":4096}"""));
            (await alpha.AskAsync("volume", "create", "db", "--size", "1M", "--allow-degraded", "--quorum",
                "3")).Refused(1, "gamma");
            (await alpha.AskAsync("volume", "create", "db", "--size", "1M")).Refused(1, "--allow-degraded");
            await alpha.ServeAsync("db", "--allow-degraded");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await alpha.TellsAsync("db", "replicas-below-wanted");
            Assert.Matches("degraded +2 of 3", (await alpha.DoAsync("volume", "list")).Output);
            await cluster.Gamma.StartAsync();
            await UntilOnAsync(alpha, 2, "alpha", "beta", "gamma");

            (await alpha.AskAsync("volume", "set", "db", "--replicas", "4")).Refused(1, "the cluster has 3");
            await alpha.DoAsync("volume", "set", "db", "--replicas", "1", "--yes");
            await alpha.TellsAsync("db", "replicas-above-wanted");
            await UntilOnAsync(alpha, 1, "alpha");
            await load.FinishAsync();
            await alpha.DoAsync("volume", "detach", "db");
            await alpha.DoAsync("volume", "set", "db", "--replicas", "2", "--wait");
            await UntilOnAsync(alpha, 2, "alpha", "beta");

            // An operator's own change is not undone.
            await alpha.DoAsync("volume", "add-replica", "db");
            Assert.Null((await alpha.VolumeAsync("db"))!.Value.Member("wantedReplicas"));
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    [Fact]
    [Trait("Kind", "Long")]
    public async Task AReplicaFollowsItsWriterAndADetachedVolumeIsRebuilt()
    {
        await using TestCluster cluster =
            await TestCluster.StartAsync(nodes: 4, set: node => node.Settings["rebuild"] = "1m");
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode delta) = (cluster.Alpha, cluster.Nodes[3]);
            await alpha.ServeAsync("cold", "--node", "alpha", "--node", "beta", "--node", "gamma");
            byte[] bytes = await alpha.FillAsync("cold", 4, seed: 1);
            await alpha.DoAsync("volume", "detach", "cold");
            await delta.ServeAsync("db", "--node", "alpha", "--node", "beta", "--local", "follow");
            await using BlockLoad load = await BlockLoad.StartAsync(delta.SocketOf("db"), "db");
            await alpha.TellsAsync("db", "local-replica-pending");
            await cluster.Gamma.KillAsync();
            await UntilOnAsync(alpha, 2, "alpha", "delta");
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(delta, "db");
            await TestCluster.UntilVolumeAsync(
                alpha, "cold", cold => cold.Member("attachment") is null &&
                    TestCluster.HoldersOf(cold) is ["alpha", "beta", "delta"],
                "is rebuilt on delta");
            string image = cluster.ImagesOf((await alpha.VolumeAsync("cold"))!.Value)[2];
            AdminRequests.AreSame(bytes, ImageFile.BytesOf(image)[..bytes.Length]);
        });
    }

    [Fact]
    public async Task AScheduledScrubRepairsADetachedVolumeAndIsOverdueWhileANodeIsDown()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db");
            byte[] bytes = await alpha.FillAsync("db", 2, seed: 1);
            await cluster.DetachAndCompareAsync(alpha, "db");
            string image = cluster.ImagesOf((await alpha.VolumeAsync("db"))!.Value)[1];
            await Qublk.ToolAsync("dd", "if=/dev/urandom", $"of={image}", "bs=4096", "seek=300", "count=1",
                "conv=notrunc,fsync");
            JsonElement set = (await alpha.DoAsync("volume", "set", "db", "--scrub", "10s", "--json")).Json;
            static DateTimeOffset DueOf(JsonElement db) => db.GetProperty("scrubDueAt").GetDateTimeOffset();
            await TestCluster.UntilVolumeAsync(alpha, "db", db => DueOf(db) > DueOf(set), "was scrubbed");
            AdminRequests.AreSame(bytes, ImageFile.BytesOf(image)[..bytes.Length]);
            await cluster.Gamma.TerminateAsync();
            await alpha.TellsAsync("db", "scheduled-scrub-overdue");
            Assert.Contains("scrub of volume db is overdue", (await alpha.DoAsync("status")).Output);
        });
    }

    [Fact]
    public async Task ALimitHoldsAVolumeBackUntilItIsLifted()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 1);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await alpha.DoAsync("volume", "set", "db", "--limit-iops", "20", "--limit-bandwidth", "10M");
            await alpha.TellsAsync("db", "limit-reached");
            await alpha.TerminateAsync();
            await alpha.StartAsync();
            await alpha.TellsAsync("db", "limit-reached");
            await Wait.UntilAsync(
                async () => (await alpha.GetAsync("load")).GetProperty("nodes")[0]
                    .GetProperty("volumes")[0].GetProperty("waiting").EnumerateArray().Any(one =>
                        one.GetProperty("reason").GetString() == "limit" &&
                        one.GetProperty("count").GetInt32() > 0),
                () => "the counters show no request that waits for the limit");
            await alpha.DoAsync("volume", "set", "db", "--limit-iops", "none", "--limit-bandwidth", "none");

            // At the limit, this would take longer than a test may wait.
            await load.GoOnAsync(4000);
            await load.FinishAsync();
        });
    }

    private static Task UntilOnAsync(TestNode asked, int quorum, params string[] nodes) =>
        TestCluster.UntilVolumeAsync(
            asked, "db",
            db => TestCluster.HoldersOf(db).ToHashSet(StringComparer.Ordinal).SetEquals(nodes) &&
                !db.GetProperty("isChanging").GetBoolean() &&
                db.GetProperty("writeQuorum").GetInt32() == quorum &&
                db.GetProperty("replicas").EnumerateArray()
                    .All(one => one.GetProperty("decides").GetBoolean()),
            $"is on {string.Join(", ", nodes)} with a quorum of {quorum}");
}
