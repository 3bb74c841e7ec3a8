using System.Text.Json;
using Ublk.Testing;
using Ublk.Tests.Cluster.Services;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>What an operator does with two nodes and a witness.</summary>
public sealed class PairOperationTests
{
    private const int Usage = 2, Busy = 6;

    [Fact]
    public async Task MaintenanceAndChangesWorkOnOneReplica()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await beta.DoAsync("volume", "create", "db", "--size", "64M", "--degrade", "never");
            Assert.DoesNotContain(
                "excludes no", (await beta.DoAsync("volume", "set", "db", "--degrade", "auto")).Output);
            Assert.Null((await beta.VolumeAsync("db"))!.Value.Member("attachment"));
            await beta.DoAsync("volume", "attach", "db", "--nbd");
            Assert.Contains(
                "volume db is on one replica", (await alpha.DoAsync("node", "maintain", "beta")).Output);
            await TestCluster.UntilServedAsync(alpha, "db", alpha);
            Assert.Equal(("alpha", 1), await GroupAsync(alpha));
            (await alpha.AskAsync("node", "maintain", "gamma")).Refused(Busy, "would lose its majority");
            (await alpha.AskAsync("node", "maintain", "alpha")).Refused(Busy, "would lose its quorum");

            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await beta.TerminateAsync();
            await load.GoOnAsync(200);
            await UntilLedAsync(alpha, without: beta);
            await alpha.DoAsync("volume", "resize", "db", "80M");
            await alpha.DoAsync("volume", "set", "db", "--quorum", "1");
            await alpha.DoAsync("volume", "set", "db", "--quorum", "2");
            Assert.Equal(("alpha", 1), await GroupAsync(alpha));
            Assert.Matches(
                "replicas: 2\n +quorum: 2\n(.*\n)* +degrade: auto",
                (await alpha.DoAsync("volume", "list", "--export")).Output);
            string lone = await ReplicaOnAsync(alpha, alpha);
            (await alpha.AskAsync("volume", "remove-replica", "db", lone, "--yes"))
                .Refused(Busy, "the others are excluded");

            await beta.StartAsync();
            await alpha.DoAsync("node", "maintain", "beta", "--end");
            await Wait.UntilAsync(
                async () => await GroupAsync(alpha) == ("alpha beta", 2), () => "beta does not vote again");
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(alpha, "db");
        });
    }

    // The hook stands for a device: both are stopped if the next daemon takes the volume for outdated.
    [Fact]
    public async Task AVolumesUsersOutlastARestartAfterAnExclusion()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync(set: HookTests.Install);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using (BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db"))
            {
                await cluster.Beta.KillAsync();
                await load.GoOnAsync(200);
                await load.FinishAsync();
            }

            await cluster.Beta.StartAsync();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            await alpha.KillAsync();
            await alpha.StartAsync();
            await TestCluster.UntilServedAsync(alpha, "db", alpha);
            Assert.DoesNotContain("stop db", await File.ReadAllTextAsync($"{alpha.Log}.hook.said"));
        });
    }

    [Fact]
    public async Task AnExcludedReplicaIsReplacedRemovedOrKept()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(
            nodes: 4, set: node => node.IsWitness = node.Name == "gamma");
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta, TestNode delta) = (cluster.Alpha, cluster.Beta, cluster.Nodes[3]);
            foreach (string name in (string[])["db", "moved", "idle"])
            {
                await alpha.DoAsync(
                    "volume", "create", name, "--size", "16M", "--node", "alpha", "--node", "beta");
            }

            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await alpha.DoAsync("volume", "attach", "moved", "--nbd");
            await beta.KillAsync();
            await Wait.UntilAsync(
                async () => await GroupAsync(alpha) == ("alpha", 1), () => "beta is not excluded");
            await Task.WhenAll(
                alpha.DoAsync("volume", "replace-replica", "moved", "2"),
                alpha.DoAsync("volume", "remove-replica", "idle", "2", "--yes"));
            Assert.Equal(("alpha delta", 2), await GroupAsync(alpha, "moved"));
            Assert.Equal(["alpha"], TestCluster.HoldersOf((await alpha.VolumeAsync("idle"))!.Value));
            await alpha.DoAsync("volume", "delete", "idle", "--yes");
            (await alpha.AskAsync(
                "volume", "accept-loss", "db", "--keep", "alpha", "--is-off", "beta", "--yes"))
                .Refused(Busy, "without any loss");

            await alpha.DestroyAsync();
            await beta.StartAsync();
            await UntilLedAsync(beta, without: alpha);
            string[] accept = ["volume", "accept-loss", "db", "--keep", "beta", "--yes"];
            (await beta.AskAsync(accept)).Refused(Usage, "--is-off alpha");
            Assert.Contains(
                "acknowledged later are lost", (await beta.DoAsync([.. accept, "--is-off", "alpha"])).Output);
            await using BlockLoad load = await BlockLoad.StartAsync(beta.SocketOf("db"), "db");
            await load.GoOnAsync(100);
            await load.FinishAsync();
            Assert.Equal(("beta", 1), await GroupAsync(delta));

            // The lost node still has the other volume attached, and its replica still votes.
            await alpha.StartAsync();
            string token = (await beta.DoAsync("token", "create")).Output.Split().MaxBy(word => word.Length)!;
            await alpha.DoAsync("node", "join", token, "--replaces", "alpha");
            Assert.Equal(("alpha delta", 2), await GroupAsync(delta, "moved"));
        });
    }

    [Fact]
    public async Task TheLoneReplicaKeepsItsWritesWhenTheMetadataHasForgottenIt()
    {
        await using TestCluster cluster = await TestCluster.StartWithWitnessAsync();
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(alpha.SocketOf("db"), "db");
            await TestCluster.UntilServedAsync(beta, "db", alpha);
            await beta.KillAsync();
            await load.GoOnAsync(300);
            await load.PauseAsync();
            await Task.WhenAll(alpha.KillAsync(), cluster.Witness.KillAsync());

            await beta.DoAsync("metadata", "recover", "--data", beta.Data, "--yes");
            await beta.StartAsync();
            await TestCluster.UntilVolumeAsync(
                beta, "db", one => one.Member("isLatched") is not null, "is latched");
            Assert.Contains("may be missing", (await beta.DoAsync(
                "volume", "accept-loss", "db", "--keep", "beta", "--is-off", "alpha", "--plan")).Output);

            await alpha.StartAsync();
            Outcome? kept = null;
            await Wait.UntilAsync(
                async () => (kept = await beta.AskAsync(
                    "volume", "accept-loss", "db", "--keep", "alpha", "beta", "--yes")).Code == 0,
                () => $"the replicas are not kept: {kept}");
            Assert.Contains("has forgotten a change", kept!.Output);
            load.Resume();
            await load.GoOnAsync(300);
            await load.FinishAsync();
            await TestCluster.UntilVolumeAsync(beta, "db", one => one.Member("isLatched") is null, "is free");
            await cluster.DetachAndCompareAsync(beta, "db");
        });
    }

    private static Task UntilLedAsync(TestNode asked, TestNode without) => TestCluster.UntilAsync(
        asked, status => status.Member("leader")?.GetString() is { } name && name != without.Name,
        "has a leader");

    private static async Task<string> ReplicaOnAsync(TestNode asked, TestNode node) =>
        (await asked.VolumeAsync("db"))!.Value.GetProperty("replicas").EnumerateArray()
            .Single(one => one.GetProperty("node").GetString() == node.Name).GetProperty("id").ToString();

    // The nodes of the voting replicas and the write quorum, which is 0 during a change.
    private static async Task<(string Nodes, int Quorum)> GroupAsync(TestNode asked, string name = "db")
    {
        JsonElement volume = (await asked.GetAsync($"volumes/{name}/explain")).GetProperty("volume");
        IEnumerable<string?> nodes = volume.GetProperty("replicas").EnumerateArray()
            .Where(one => one.GetProperty("decides").GetBoolean())
            .Select(one => one.GetProperty("node").GetString()).Order(StringComparer.Ordinal);
        return (string.Join(' ', nodes),
            volume.GetProperty("isChanging").GetBoolean() ? 0 : volume.GetProperty("writeQuorum").GetInt32());
    }
}
