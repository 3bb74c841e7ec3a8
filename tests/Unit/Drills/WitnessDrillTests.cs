using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Drills;
using Ublk.Tests.Unit.Explain;
using Xunit;

namespace Ublk.Tests.Unit.Drills;

/// <summary>Plans, roles and prechecks for the nodes alpha and beta, and the witness gamma.</summary>
public sealed class WitnessDrillTests
{
    private static readonly FactsBuilder s_pair = WitnessScenarios.Pair;

    [Fact]
    public void APairSurvivesTheLossOfAnyOneNode()
    {
        Assert.Equal(
            [
                (WhatIfOutcome.FailsOver, true), (WhatIfOutcome.StaysWritable, true),
                (WhatIfOutcome.StaysWritable, false),
            ],
            new[] { Fate(s_pair, 1, s_pair.Silent()), Fate(s_pair, 2, s_pair.Away("beta")),
                Fate(s_pair, 3, s_pair.Away("gamma")) }
                .Select(fate => (fate!.Outcome, fate.IsAlone == true)));
    }

    [Fact]
    public void WithoutTheWitnessTheNextLossStopsTheVolume()
    {
        FactsBuilder now = s_pair.Away("gamma");
        VolumeFateView fate = Fate(now, 2, now.Away("beta").NoLeader())!;
        Assert.Equal(WhatIfOutcome.Stops, fate.Outcome);
        Assert.Contains("no majority", fate.Text, StringComparison.Ordinal);
    }

    [Fact]
    public void ALoneReplicaNeedsNoWitnessAndHasNoStandIn()
    {
        FactsBuilder now = s_pair.Excluding(2);
        Assert.Null(Fate(now, 3, now.Away("gamma")));
        Assert.Equal("stays writable", Fate(now, 2, now.Away("beta"))!.Text);
        Assert.Equal(WhatIfOutcome.Stops, Fate(now, 1, now.Silent())!.Outcome);
    }

    [Fact]
    public void NoScenarioGivesTheWitnessAReplicaOrAVolume() => Assert.All(
        Scenarios.All.Where(scenario => !scenario.IsRehearsal), scenario =>
        {
            uint?[] targets = scenario.HitsNode ? [2, 3] : [null, 2];
            foreach (uint? named in scenario.Harm == Harm.NvmeKill ? [2] : targets)
            {
                PeerDrillRequest order = Order(scenario.Name, s_pair, named);
                Assert.Equal([1u, 2u], order.Roles.Replicas.Order());
                Assert.NotEqual(3u, order.Roles.Host);
                Assert.Equal(named == 3, order.Roles.Target == 3);
                Assert.Equal(scenario.LosesReplica, order.Roles.Degrades);
                Assert.Equal("", Refusal(order, s_pair));
            }
        });

    [Fact]
    public void AFaultOfAVolumeCannotHitTheWitness() => Assert.Equal(
        ExitCode.Usage, Assert.Throws<CommandException>(() => Order("link-cut", s_pair, 3)).Code);

    [Fact]
    public void AVolumeThatMayNotDegradeForbidsTheLossOfADataNode()
    {
        FactsBuilder never = s_pair.Record(record => record with { Degrade = DegradePolicy.Never });
        Assert.Equal("volume db would lose its quorum: qublk volume set db --degrade auto",
            Refusal(Order("kill", never, 2), never));
        Assert.Equal("", Refusal(Order("kill", never, 3), never));
    }

    private static VolumeFateView? Fate(FactsBuilder now, uint lost, FactsBuilder then) =>
        new VolumeImpact(now.Facts).Without(lost, _ => then.Facts, new FailoverForecast(
            2, new Dictionary<string, (uint?, long)>(StringComparer.Ordinal) { ["db"] = (2, 1800) }, []));

    private static ClusterState StateOf(FactsBuilder story) => new()
    {
        Volumes = [story.Facts.Record],
        Nodes =
        [
            .. story.Facts.Nodes.Select(node => new NodeRecord
            {
                Id = node.Id, Name = node.Name, Address = node.Address, Domain = "", Keys = ["key"],
                IsWitness = node.IsWitness, Version = 1,
            }),
        ],
    };

    private static PeerDrillRequest Order(string scenario, FactsBuilder story, uint? named)
    {
        var request = new DrillRequest { Scenario = scenario };
        return new PeerDrillRequest(
            "drill", request, DrillRoles.Choose(request, StateOf(story), 1, named), "id");
    }

    private static string Refusal(PeerDrillRequest order, FactsBuilder story)
    {
        DegradePolicy degrade = story.Facts.Record.Degrade;
        var view = new ClusterView
        {
            Node = "alpha", Leader = "alpha", Version = "0.1.0", Nodes = story.Facts.Nodes, Jobs = [],
            Volumes = [story.Facts.View with { Health = VolumeHealth.Healthy, Degrade = degrade }],
        };
        var facts = new PrecheckFacts(
            StateOf(story), view, [], new Dictionary<string, ClockOffset?>(StringComparer.Ordinal),
            FactsBuilder.Now);
        return string.Join(
            "; ", new Prechecks(order, facts).All.Where(one => !one.Holds).Select(one => one.Text));
    }
}
