using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node;
using Ublk.Node.Operations;
using Ublk.Node.Upkeep;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>Forgetting a failover raises the command level for good, so a short doubt must not.</summary>
public sealed class MisdatedFailoverTests
{
    private const long FailoverMs = 1_800_000_000_000, Right = FailoverMs + 1000, Wrong = 0;

    private readonly Planner _planner = new(new ControlOptions(), ClusterServices.PlanStep);
    private readonly ClusterState _state = WithFailover(ClusterWorld.WithVolume());

    [Fact]
    public void OnlyThirtySecondsOfAWrongClockInARowForgetAFailover()
    {
        (long NowMs, long UnixMs)[] rounds =
            [(0, Wrong), (29_999, Wrong), (30_000, Right), (31_000, Wrong), (60_999, Wrong)];
        Assert.All(rounds, round => Assert.Empty(Decide(round.NowMs, round.UnixMs)));
        Assert.Equal(ActionKind.ForgetFailovers, Assert.Single(Decide(61_000, Wrong)).Act.Key.Kind);
    }

    private static ClusterState WithFailover(ClusterWorld world) =>
        world.State with { Volumes = [world.V with { Failovers = new(Count: 1, FailoverMs) }] };

    private List<PlannedAction> Decide(long nowMs, long unixMs)
    {
        var reports = new NodeReports(
            _state.Nodes.ToDictionary(node => node.Id, node => PlannerBudgetTests.ReportOf(_state, node.Id)),
            new Dictionary<uint, string>());
        _planner.Collect(new(_state, Leads: true, Jobs: [], Lost: [], BadDisks: [], nowMs, unixMs), []);
        Plan plan = _planner.Decide(new(new(_state, [], null, "b", default), reports), nowMs, unixMs);
        Assert.Empty(plan.Defects);
        return plan.Actions;
    }
}
