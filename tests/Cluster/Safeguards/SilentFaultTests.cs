using System.Text.Json;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Safeguards.Trials;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>A part that hangs or lags counts as failed, although it reports no fault.</summary>
public sealed class SilentFaultTests
{
    [Fact]
    public async Task AVoterWhoseLogHangsNeitherCountsNorGetsAVolume()
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.PrepareAsync(4);
        (TestNode alpha, TestNode beta, TestNode delta) = (cluster.Alpha, cluster.Beta, cluster.Nodes[3]);
        TestDisk log = cluster.MountPoint(alpha, "data/metadata");
        await cluster.GuardAsync(async () =>
        {
            await log.MountAsync("ext4", 64);
            await cluster.JoinAsync(4);
            await beta.DoAsync("node", "cordon", "gamma");
            byte[] bytes = await delta.ServeFullAsync("db", 2, "alpha", "beta", "delta");
            await beta.DoAsync("volume", "set", "db", "--failover", "auto");
            await TestCluster.UntilInSyncAsync(beta, "db");

            await log.FreezeAsync();
            await beta.UntilPrintedAsync("status", "node alpha does not vote");
            await TestCluster.UntilChangedAsync(beta);
            await TestCluster.UntilChangedAsync(delta);
            (await beta.AskAsync("node", "maintain", "gamma")).Refused(6, "would lose its majority");
            await delta.KillAsync();
            await TestCluster.UntilVolumeAsync(beta, "db", IsServedOnBeta, "is served on beta");
            AdminRequests.AreSame(bytes, await beta.BytesAsync("db"));
        });

        static bool IsServedOnBeta(JsonElement volume) => volume.Member("attachment") is { } attachment &&
            $"{attachment.Member("node")} {attachment.Member("stage")}" == "beta serving";
    }

    [Fact]
    public Task AnIdleVoterWithAClosedPortDoesNotCount() => ApartAsync(nodes: 3, test: async cluster =>
    {
        TestNode leader = await cluster.LeaderAsync();
        int deaf = cluster.Nodes[2] == leader ? 1 : 2;
        await cluster.Network.DropInputAsync(deaf, "tcp dport 7452");
        await leader.UntilEventAsync(EventKinds.NodeLags);
        (await leader.AskAsync("node", "maintain", leader.Name)).Refused(6, "would lose its majority");

        // Its next daemon is not judged yet, but has not heard the leader either.
        await cluster.Nodes[deaf].TerminateAsync();
        await cluster.Nodes[deaf].StartAsync();
        (await leader.AskAsync("node", "maintain", leader.Name)).Refused(6, "would lose its majority");

        await cluster.Network.AcceptInputAsync(deaf);
        await leader.UntilEventAsync(EventKinds.NodeCaughtUp);
    });

    [Fact]
    public Task ALeaderWhoseLogTakesNoCallsDoesNotCount() => ApartAsync(nodes: 3, test: async cluster =>
    {
        TestNode leader = await cluster.LeaderAsync();
        await cluster.Network.DropInputAsync(cluster.Nodes.ToList().IndexOf(leader), "tcp dport 7452");
        await leader.UntilPrintedAsync("status", $"node {leader.Name} does not vote");
    });

    [Fact]
    public Task ALeaderThatGetsNoHeartbeatsGivesWay() => ApartAsync(nodes: 3, test: async cluster =>
    {
        TestNode leader = await cluster.LeaderAsync();
        await cluster.Network.DropInputAsync(cluster.Nodes.ToList().IndexOf(leader), "tcp dport 7451");
        await leader.UntilLoggedAsync("gets no heartbeats from the other voters");
        await TestCluster.UntilChangedAsync(cluster.Nodes.First(node => node != leader));
    });

    [Fact]
    public Task NoMaintenanceReliesOnAnIdleDiskThatHangs() => WithHungIdleDiskAsync(async alpha =>
        (await alpha.AskAsync("node", "maintain", "gamma")).Refused(6, "would lose its quorum"));

    [Fact]
    public Task AnIdleDiskThatHangsIsNamedUnasked() => WithHungIdleDiskAsync(
        alpha => alpha.UntilPrintedAsync("status", "has not answered for 10 s"));

    [Fact]
    public async Task AReadDoesNotWaitForAHungDaemon()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(4);
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Nodes[3];
            byte[] bytes = await host.ServeFullAsync("db", 2, "alpha", "beta", "gamma");
            await TestCluster.UntilInSyncAsync(host, "db");
            cluster.Alpha.Freeze();
            AdminRequests.AreSame(bytes, await host.BytesAsync("db").WaitAsync(Wait.Limit));
            cluster.Alpha.Thaw();
            await TestCluster.UntilInSyncAsync(host, "db");
        });
    }

    // Its heartbeats are short, and the changes long.
    [Fact]
    public Task ANodeThatMissesChangesGetsNoReplica() => ApartAsync(async cluster =>
    {
        (TestNode alpha, TestNode delta) = (cluster.Alpha, cluster.Nodes[3]);
        await alpha.ServeAsync("db", "--node", "alpha", "--node", "delta");
        await cluster.Network.DropInputAsync(3, "tcp sport 7451 meta length gt 700");
        await alpha.DoAsync(["volume", "label", "db", .. Enumerable.Range(0, 40).Select(n => $"label{n}=x")]);
        _ = await alpha.TellsAsync("db", "node-lagging");
        await alpha.DoAsync("volume", "create", "web", "--size", "1M");
        Assert.DoesNotContain(
            delta.Name, TestCluster.HoldersOf(await cluster.ViewAsync("web")), StringComparer.Ordinal);
    });

    [Fact]
    public async Task TheReplicaOfAHungDaemonIsNoSpare()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            byte[] bytes = await alpha.ServeFullAsync("db", 2);
            await TestCluster.UntilInSyncAsync(alpha, "db");
            cluster.Gamma.Freeze();
            await TestCluster.UntilVolumeAsync(
                alpha, "db",
                one => $"{one.Member("health")} {one.Member("nextLoss")}" == "degraded stands-still",
                "has no spare");
            cluster.Gamma.Thaw();
            await TestCluster.UntilInSyncAsync(alpha, "db");
            await cluster.AllHaveAsync("db", bytes);
        });
    }

    private static async Task WithHungIdleDiskAsync(Func<TestNode, Task> test)
    {
        Assert.SkipUnless(Signals.IsRoot, "mounts need root");
        await using TestCluster cluster = await TestCluster.PrepareAsync(3);
        TestDisk replicas = cluster.MountPoint(cluster.Beta, "data/replicas");
        await cluster.GuardAsync(async () =>
        {
            await replicas.MountAsync("ext4", 256);
            await cluster.JoinAsync(3);
            await cluster.Alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = 1 << 20 });
            await TestCluster.UntilInSyncAsync(cluster.Alpha, "db");
            await replicas.FreezeAsync();
            await test(cluster.Alpha);
        });
    }
}
