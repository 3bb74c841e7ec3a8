using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Monitoring.Page;
using Xunit;

namespace Ublk.Tests.Unit.Monitoring;

/// <summary>The forecast of the status page.</summary>
public sealed class LossAnswerTests
{
    [Fact]
    public void AHealthyClusterMayLoseAnyNode()
    {
        var answer = LossAnswer.Of(new LargeCluster(10, 5, hasTrouble: false).Plan());
        Assert.Equal(("yes", null), (answer.Word, answer.Because));
        Assert.Equal(
            ["Every attached volume would stay writable, or fail over by itself in about 3 s."],
            answer.Remarks);
        Assert.All(answer.Nodes, node => Assert.Equal((0, 2), (node.Stops, node.FailsOver)));
    }

    [Fact]
    public void ManualFailoverNeedsATakeoverAndIsSafe()
    {
        WhatIfView plan = new LargeCluster(10, 5, hasTrouble: false,
            (volume, _) => volume with { Failover = FailoverPolicy.Manual }).Plan();
        Assert.True(plan.IsSafe);
        Assert.All(plan.Losses.SelectMany(loss => loss.Volumes), fate => Assert.Null(fate.Command));
        var answer = LossAnswer.Of(plan);
        Assert.Equal(("takeover", "10 volumes would need a takeover"), (answer.Word, answer.Because));
        Assert.All(answer.Nodes, node => Assert.Equal((0, 2), (node.Stops, node.NeedsTakeover)));
    }

    [Fact]
    public void AVolumeThatNoTakeoverCouldServeStops()
    {
        // With a quorum of three, the two replicas that are left cannot write.
        WhatIfView plan = new LargeCluster(1, 5, hasTrouble: false, (volume, _) => volume with
        {
            Failover = FailoverPolicy.Manual,
            Configuration = volume.Configuration with { Group = new GroupRecord([1, 2, 3], 3) },
        }).Plan();
        Assert.False(plan.IsSafe);
        var answer = LossAnswer.Of(plan);
        Assert.Equal(("no", 1, 0), (answer.Word, answer.Nodes[0].Stops, answer.Nodes[0].NeedsTakeover));
    }

    [Fact]
    public void VolumesThatStandStillComeFirst()
    {
        var answer = LossAnswer.Of(new LargeCluster().Plan());
        Assert.Equal(("no", "3 volumes stand still already"), (answer.Word, answer.Because));
        Assert.Equal(
            ["vol-0016", "vol-0216", "vol-0516"], answer.Risks.Take(3).Select(one => one.Volume),
            StringComparer.Ordinal);
        Assert.Equal(0, answer.Nodes.Single(node => node.Node == LargeCluster.DeadNode).Stops);
    }

    [Fact]
    public void AnUnsafeVerdictNamesTheVolumeNodesAndCommand()
    {
        var stops = new VolumeFateView("db", WhatIfOutcome.Stops, "stops: no quorum") { Command = "mend" };
        var answer = LossAnswer.Of(new WhatIfView(IsSafe: false,
            [new("alpha", true, [stops]), new("beta", true, []), new("gamma", true, [stops])]));
        Assert.Equal("volume db would stop without node alpha or gamma", answer.Because);
        Assert.Equal(
            new LossRisk("db", "mend",
                "Without node alpha, volume db stops: no quorum. It also stops without node gamma."),
            Assert.Single(answer.Risks));
    }

    [Fact]
    public void ADetachedVolumeCountsThoughThePlanIsSafe()
    {
        var detached = new VolumeFateView("db", WhatIfOutcome.Detached, "") { CanAttach = false };
        var answer = LossAnswer.Of(new WhatIfView(IsSafe: true, [new("alpha", false, [detached])]));
        Assert.Equal(
            ("no", "detached volume db could not be attached without node alpha"),
            (answer.Word, answer.Because));
        Assert.Collection(answer.Remarks,
            remark => Assert.StartsWith("No volume is attached", remark),
            remark => Assert.StartsWith("Without node alpha the metadata would have no majority", remark));
    }

    [Fact]
    public void ASafeVerdictDuringAResyncWarnsOfSlowWrites()
    {
        // So small that it has none of the other troubles.
        var answer = LossAnswer.Of(new LargeCluster(5, 5).Plan());
        Assert.Equal("yes", answer.Word);
        Assert.EndsWith("could slow down the writes of volume vol-0003.", answer.Remarks[^1]);
    }

    [Fact]
    public void WithoutAPlanTheVerdictIsNeverSafe()
    {
        var answer = LossAnswer.Without(ExitCode.TimedOut, "there is no leader", "see 'qublk node list'");
        Assert.Equal(("no", "there is no leader"), (answer.Word, answer.Because));
        Assert.Equal(["See 'qublk node list'"], answer.Remarks);
        Assert.Equal("unknown", LossAnswer.Without(ExitCode.NotFound, "the leader is too old").Word);
    }
}
