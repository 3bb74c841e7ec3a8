using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Tests.Unit.Admin;
using Xunit;
using static Ublk.Tests.Unit.Explain.FactsBuilder;

namespace Ublk.Tests.Unit.Explain;

/// <summary>The order of restarts and their obstacles. Alpha leads, and has the volume.</summary>
public sealed class UpgradePlannerTests
{
    [Fact]
    public void NonVotersComeFirstAndTheLeaderLast()
    {
        UpgradeView plan = PlanOf(Healthy.Joined("delta", 4));
        Assert.Equal(["delta", "beta", "gamma", "alpha"], plan.Restarts.Select(one => one.Node),
            StringComparer.Ordinal);
        Assert.All(plan.Restarts, one => Assert.True(one.IsSafe));
        Assert.Equal("delta", plan.Next);
        Assert.Empty(plan.Restarts[1].Effects);
        Assert.Contains(
            "volume db pauses until the daemon is back, and its device stays; if the daemon stays away, " +
            "the volume stops", plan.Restarts[3].Effects, StringComparer.Ordinal);
    }

    [Theory]
    [InlineData(ClusterRules.PreviousLevel, "0.1.0+a", "gamma")]
    [InlineData(ClusterRules.Level, "0.0.9+a", "gamma")]
    [InlineData(ClusterRules.Level, "0.1.0+other", "beta")]
    public void TheNextNodeIsTheFirstThatIsBehind(int level, string version, string next)
    {
        UpgradeView plan = PlanOf(Healthy, node => node.Name == "gamma"
            ? node with { Level = level, Version = version } : node with { Version = "0.1.0+a" });
        Assert.Equal(next, plan.Next);
        Assert.All(plan.Abilities, one =>
        {
            Assert.Equal(one.Level > level ? ["gamma"] : [], one.HeldBackBy);
            Assert.Equal(one.Level < ClusterRules.Level, one.IsAvailable);
        });
    }

    [Fact]
    public void OnlyAnOutdatedNodeMayRestartWhileItRuns() => Assert.All(
        PlanOf(Healthy, node => node.Name == "gamma" ? node with { Level = 17 } : node).Restarts,
        one => Assert.Equal(one.Node == "gamma" ? null : "outdated", one.Obstacles.SingleOrDefault()?.Code));

    [Fact]
    public void EachObstacleIsNamed()
    {
        Assert.Equal("node-down majority quorum", CodesOf(Healthy.Away("gamma"), "beta"));
        Assert.Equal("quorum resync", CodesOf(Healthy.Lagging(3, 100), "beta"));
        Assert.Equal("resync", CodesOf(Healthy.Lagging(3, 100), "gamma"));
        Assert.Equal("", CodesOf(Healthy.Lagging(3, 100).Joined("delta", 4), "delta"));
        Assert.Equal("no-leader", CodesOf(Healthy.NoLeader(), "beta"));
        Assert.Equal("change", CodesOf(Healthy.Record(record => record with { InForce = 2 }), "beta"));
        Assert.Contains("not-served", CodesOf(Healthy.With(facts => facts with { Writer = null }), "beta"));
        Assert.Equal("", CodesOf(Healthy.Lagging(3, 100).Detached(), "beta"));
        var standby = new SharingRecord(new AttachmentRecord { Node = 4, Nonce = 1, Epoch = 0 }, 1, 0);
        Assert.Equal("migration", CodesOf(
            Healthy.Joined("delta", 4).Record(record => record with { Sharing = standby }), "delta"));
        Assert.Equal(
            "majority quorum",
            CodesOf(Healthy.Node("gamma", node => node with { MaintenanceSince = Now }), "beta"));
    }

    [Fact]
    public void ARestartWaitsForAllReplicasThatTheNextWriterNeeds()
    {
        FactsBuilder loose = Of(3, writeQuorum: 1).Closed(3, ReplicaFault.DiskFailed, "EIO");
        Assert.Equal(("quorum", ""), (CodesOf(loose, "alpha"), CodesOf(loose, "beta")));
        Assert.Equal("resync", CodesOf(Healthy.Closed(2, ReplicaFault.None, "not yet"), "beta"));
    }

    [Fact]
    public void AJobHoldsEveryRestartUp()
    {
        var job = new JobView
        {
            Id = 4, Title = "scrub", Stage = JobStage.Running, Step = "", Version = 1, ExitCode = 0,
            BeganAt = Now,
        };
        Assert.All(PlanOf(Healthy, jobs: [job]).Restarts,
            one => Assert.Equal("qublk job 4", Assert.Single(one.Obstacles).Command));
        Assert.True(PlanOf(Healthy, jobs: [job with { Stage = JobStage.Failed }]).IsSafe);
    }

    [Fact]
    public void APauseThatNoWaitAvoidsIsAnEffectUnlessWritesFail()
    {
        FactsBuilder strict = Of(3, writeQuorum: 3);
        UpgradeView plan = PlanOf(strict, node => node with { IsVoter = node.Name == "alpha" });
        Assert.All(plan.Restarts, one => Assert.True(one.IsSafe));
        Assert.Equal(["writes to volume db wait until the daemon is back"], plan.Restarts[0].Effects);
        Assert.Contains("changes of the metadata wait until the daemon is back", plan.Restarts[2].Effects,
            StringComparer.Ordinal);
        Assert.Equal("quorum", CodesOf(
            strict.Record(record => record with { OnQuorumLoss = QuorumLossPolicy.Error }), "beta"));
    }

    [Fact]
    public void ABrokenLinkBetweenTheOthersIsAnObstacle()
    {
        FactsBuilder cut = Healthy.Node("beta", node => node with { Unreached = ["gamma"] })
            .Node("gamma", node => node with { Unreached = ["beta"] });
        Assert.Equal("majority quorum", CodesOf(cut, "alpha"));
        Assert.All(PlanOf(cut).Restarts[2].Obstacles, one => Assert.EndsWith(
            "the link between nodes beta and gamma is broken", one.Text, StringComparison.Ordinal));
        Assert.Equal("", CodesOf(cut, "beta"));

        // A fourth node reaches both replicas, but has no vote.
        Assert.Equal("majority", CodesOf(cut.Joined("delta", 4), "alpha"));
    }

    [Fact]
    public void AVoterWithoutALogIsNoPartOfTheMajority()
    {
        FactsBuilder failed = Healthy.Node("gamma", node => node with { LogProblem = "no space" });
        Assert.Equal(("majority", ""), (CodesOf(failed, "beta"), CodesOf(failed, "gamma")));
    }

    [Fact]
    public void APairThatMayDegradeDoesWithoutOneReplicaAtATime()
    {
        FactsBuilder pair = Of(2, writeQuorum: 2).Joined("gamma", 3).Record(record => record with
        {
            Degrade = DegradePolicy.Auto, OnQuorumLoss = QuorumLossPolicy.Error,
        });
        RestartView RestartOf(FactsBuilder story, string name) =>
            PlanOf(story, node => node with { IsVoter = true, IsWitness = node.Name == "gamma" })
                .Restarts.Single(one => one.Node == name);
        Assert.True(RestartOf(pair, "beta").IsSafe);
        Assert.Contains("goes on with 1 replica", Assert.Single(RestartOf(pair, "beta").Effects));
        Assert.Contains("until they have been in sync together", Assert.Single(
            RestartOf(pair.Record(record => record with { IsLatched = true }), "beta").Obstacles).Text);

        FactsBuilder lone = pair.Record(record => record with
        {
            Wanted = record.Configuration.Group,
            Configuration = record.Configuration with { Group = new GroupRecord([1], 1) },
        });
        Assert.Equal("resync", Assert.Single(RestartOf(lone, "beta").Obstacles).Code);
        Assert.Contains("beta does not vote again yet", RestartOf(lone, "alpha").Obstacles[0].Text);
    }

    [Fact]
    public async Task TheExitCodeSaysWhetherToGoOn()
    {
        await using AdminHost host = await AdminHost.StartAsync();
        host.Operations.Upgrade = () => PlanOf(Healthy.Lagging(3, 100).Joined("delta", 4));
        Assert.Equal(0, (await host.RunAsync("upgrade plan")).Code);
        Assert.Equal(5, (await host.RunAsync("upgrade plan --node omega")).Code);
        CommandResult run = await host.RunAsync("upgrade plan --node beta");
        Assert.Equal(6, run.Code);
        Assert.Contains("would lose its quorum: replica 3 on node gamma is not in sync", run.Output);

        var stories = new Queue<FactsBuilder>([Healthy.Away("gamma"), Healthy]);
        host.Operations.Upgrade = () => PlanOf(stories.Dequeue());
        run = await host.RunAsync("upgrade plan --wait");
        Assert.Equal((0, "waiting: node gamma does not answer; start its daemon"), (run.Code, run.Error));
    }

    private static string CodesOf(FactsBuilder story, string node) => string.Join(
        ' ', PlanOf(story).Restarts.Single(one => one.Node == node).Obstacles.Select(one => one.Code));

    private static UpgradeView PlanOf(
        FactsBuilder story, Func<NodeView, NodeView>? change = null, JobView[]? jobs = null)
    {
        NodeView[] nodes =
        [
            .. story.Facts.Nodes.Select(
                    node => node with { Level = ClusterRules.Level, IsLeader = node.Name == "alpha" })
                .Select(change ?? (same => same)),
        ];
        var cluster = new ClusterView
        {
            Version = "0.1.0", Leader = story.Facts.MetadataAnswer ? "alpha" : null, Nodes = nodes,
            Volumes = [], Jobs = jobs ?? [],
        };
        var fates = new WhatIfView(false, [new("alpha", true, [new("db", WhatIfOutcome.Stops, "stops")])]);
        UpgradeView plan =
            new UpgradePlanner(cluster, [new(story.Facts with { Nodes = nodes })], fates).Plan();
        Assert.All(plan.Restarts.SelectMany(one => one.Obstacles),
            one => Assert.Empty(AdvisedCommands.ComplaintsOf(one.Command)));
        return plan;
    }
}
