using System.Net;
using System.Net.Sockets;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Safeguards;

/// <summary>The cluster works around one broken link, and around a host that cannot serve a volume.</summary>
public sealed class BrokenLinkTests
{
    public BrokenLinkTests() => Assert.SkipUnless(Signals.IsRoot, "network namespaces need root");

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Kind", "Long")]
    public Task FailoversAndRebuildsGoOnWithoutTheLeadersLink(bool oneWay) => ApartAsync(5, async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        (TestNode delta, TestNode epsilon) = (cluster.Nodes[3], cluster.Nodes[4]);
        byte[] bytes = await epsilon.ServeFullAsync("db", 2, "beta", "delta", "epsilon");
        await beta.DoAsync("volume", "set", "db", "--failover", "auto");
        byte[] idle = await beta.ServeFullAsync("idle", 3, "beta", "delta", "epsilon");
        await cluster.DetachAndCompareAsync(beta, "idle");

        // No node with a replica may then attach the detached volume for its rebuild.
        await beta.DoAsync("node", "cordon", "beta");
        await beta.DoAsync("node", "cordon", "delta");
        TestNode leader = await cluster.LeaderAsync();
        int leading = cluster.Nodes.ToList().IndexOf(leader);
        if (oneWay)
        {
            await cluster.Network.BlockCallsAsync(leading, 3);
        }
        else
        {
            cluster.Network.Link(leading, 3, isUp: false);
        }

        await epsilon.KillAsync();
        await leader.UntilLoggedAsync(
            $"gives up the lead of the metadata, because the link between nodes {leader.Name} and delta");

        TestNode asked = leader == beta ? alpha : beta;
        foreach (string volume in (string[])["db", "idle"])
        {
            await TestCluster.UntilVolumeAsync(
                asked, volume, one => !TestCluster.HoldersOf(one).Contains("epsilon"), "is rebuilt");
        }

        await cluster.AllHaveAsync("db", bytes);
        await cluster.AllHaveAsync("idle", idle);
        await asked.TellsAsync("db", "link-broken");
        Assert.Contains(
            $"node delta does not reach node {leader.Name}", (await asked.AskAsync("status")).Output);
    });

    [Fact]
    public Task NoNodeMayStopWhileTheOtherTwoDoNotReachEachOther() => ApartAsync(3, async cluster =>
    {
        TestNode leader = await cluster.LeaderAsync();
        int[] others = [.. Enumerable.Range(0, 3).Where(at => cluster.Nodes[at] != leader)];
        await leader.ServeAsync("db", "--failover", "auto");
        cluster.Network.Link(others[0], others[1], isUp: false);
        await leader.UntilLoggedAsync("is broken; both nodes are running");

        const string Majority = "the metadata would lose its majority: the link between nodes";
        (await leader.AskAsync("node", "maintain", leader.Name))
            .Refused(6, Majority, "volume db would lose its quorum: the link between nodes");
        Outcome plan = await leader.AskAsync("upgrade", "plan", "--node", leader.Name);
        Assert.Equal((6, true), (plan.Code, plan.Output.Contains(Majority, StringComparison.Ordinal)));
        Assert.Contains("would have no majority", (await leader.AskAsync("drill", "plan")).Output);

        cluster.Network.Link(others[0], others[1], isUp: true);
        await leader.UntilLoggedAsync("works again");

        // The check believes any voter that still reports the link, and the others may learn of it later.
        await Wait.UntilAsync(
            async () => (await leader.AskAsync("node", "maintain", leader.Name)).Code == 0,
            () => "the node cannot be maintained");
    });

    [Fact]
    public Task AForcedDetachThatAFailoverOvertakesIsNoSuccess() => ApartAsync(3, async cluster =>
    {
        TestNode leader = await cluster.LeaderAsync();
        int host = leader == cluster.Alpha ? 1 : 0;
        await cluster.Nodes[host].ServeAsync("db", "--failover", "auto");
        cluster.Network.Plug(host, isIn: false);
        Outcome detach = await leader.AskAsync("volume", "detach", "db", "--force", "--yes");

        // The failover nearly always comes first, but a slow host may turn the order round.
        bool isAttached = (await leader.VolumeAsync("db"))?.Member("attachment") is not null;
        Assert.Equal(isAttached, detach.Code != 0);
    });

    // No heartbeat crosses the link between two nodes that do not vote, so only the attempt shows it.
    [Fact]
    [Trait("Kind", "Long")]
    public Task AnUnknownBrokenLinkStopsNoRollbackAndFailsAMaintenance() => ApartAsync(5, async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        byte[] monday = await alpha.ServeFullAsync("pair", 2, "delta", "epsilon");
        _ = await alpha.TakeAsync(Of("pair", "monday"));
        _ = await alpha.FillAsync("pair", 2, seed: 1);
        await cluster.DetachAndCompareAsync(alpha, "pair");
        _ = await alpha.ServeFullAsync("db", 2, "alpha", "delta", "epsilon");
        cluster.Network.Link(3, 4, isUp: false);

        (await alpha.AskAsync("node", "maintain", "alpha"))
            .Refused(6, "do not stop the node: without node alpha, volume db would lose its quorum");
        await alpha.DoAsync("snapshot", "rollback", "pair@monday", "--yes");
        await cluster.AllHaveAsync("pair", monday);
    });

    [Fact]
    public async Task AHostWhosePortIsTakenIsPassedOver()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            (TestNode alpha, TestNode delta) = (cluster.Alpha, cluster.Nodes[3]);

            // The metadata cannot know that another program has the port on the best node.
            using var stranger = new TcpListener(IPAddress.Parse(alpha.Address), 0);
            stranger.Start();
            int port = ((IPEndPoint)stranger.LocalEndpoint).Port;
            await alpha.DoAsync(
                "volume", "create", "db", "--size", "16M", "--node", "alpha", "--failover", "auto");
            await delta.DoAsync("volume", "attach", "db", "--nbd", $"{delta.Address}:{port}", "--insecure");
            await alpha.DoAsync("node", "maintain", "delta");
            await alpha.DoAsync("node", "maintain", "delta", "--end");
            await alpha.DoAsync("volume", "move", "db", "delta");

            await delta.KillAsync();
            await alpha.UntilLoggedAsync("its device or NBD export did not start");
            await TestCluster.UntilVolumeAsync(
                alpha, "db",
                one => one.Member("attachment") is { } host && host.Member("nbd") is not null &&
                    host.GetProperty("node").GetString() is "beta" or "gamma",
                "is exported by a third node");
        });
    }

    private static Task ApartAsync(int nodes, Func<TestCluster, Task> test) =>
        Trials.ApartAsync(test, nodes, node => node.Settings["rebuild"] = "1m");
}
