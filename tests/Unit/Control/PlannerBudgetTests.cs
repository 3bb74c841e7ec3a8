using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node;
using Ublk.Node.Operations;
using Ublk.Node.Upkeep;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>Which rebuilds begin when node 1 is lost. All volumes are detached.</summary>
public sealed class PlannerBudgetTests
{
    [Theory]
    [InlineData(4, 1, 3)]
    [InlineData(4, 2, 6)]
    [InlineData(8, 2, 14)]
    public void EveryDiskThatIsLeftGetsItsSlotsFilled(int nodes, int slots, int most)
    {
        var world = ClusterWorld.Of(nodes);
        for (uint number = 0; number < 48; number++)
        {
            uint others = (uint)nodes - 1;
            Add(world, $"v{number:00}", 1, 2 + (number % others), 2 + ((number + 1) % others));
        }

        // The last free disk may belong to the last free sender.
        Assert.InRange(Decide(world, slots).Actions.Count, most - 1, most);
    }

    [Fact]
    public void TheVolumeWithTheFewestCopiesGoesFirstAndTheOthersSayWhyTheyWait()
    {
        var world = ClusterWorld.Of(6);
        Add(world, "five", 1, 2, 3, 4, 5);
        Add(world, "three", 1, 2, 3);
        foreach (uint node in (uint[])[4, 5])
        {
            ulong version = world.State.Node(node)!.Version;
            world.Done(new ChangeNode(node, version) { Standing = NodeStanding.Cordoned });
        }

        Plan plan = Decide(world, slots: 1);
        Assert.EndsWith("of volume three", Assert.Single(plan.Actions).Act.Text, StringComparison.Ordinal);
        Assert.Contains("are being copied first", Assert.Single(plan.Notes).Text, StringComparison.Ordinal);
    }

    [Fact]
    public void ARebuildWithoutAPlaceTakesNoSlot()
    {
        var world = ClusterWorld.Of(4);
        foreach (string name in (string[])["a", "b", "c"])
        {
            Add(world, name, 1, 2, 3);
            world.Done(new SetPolicies(name, world.Version(name), new() { Class = "absent" }));
        }

        Add(world, "d", 1, 2, 3);
        Assert.EndsWith(
            "of volume d", Assert.Single(Decide(world, slots: 1).Actions).Act.Text, StringComparison.Ordinal);
    }

    [Fact]
    public void OneRepairRunsBesideMovesThatHaveAllSlots()
    {
        var budget = new CopyBudget(slots: 1);
        budget.Take(new(), node: 2, "data", sender: 3);
        Assert.False(budget.MayReceive(new(), 2, "data"));
        Assert.True(budget.MayReceive(new() { IsRepair = true }, 2, "data"));
        budget.Take(new() { IsRepair = true }, node: 2, "data", sender: 3);
        Assert.False(budget.MayReceive(new() { IsRepair = true }, 2, "data"));
    }

    private static void Add(ClusterWorld world, string name, params uint[] nodes)
    {
        string id = ClusterWorld.Id(100 + (uint)world.State.Volumes.Count);
        world.Done(ClusterWorld.Volume(name, nodes) with { Id = id });
        world.Done(new ChangeVolume(name, world.Version(name)) { Standing = VolumeStanding.Ready });
    }

    private static Plan Decide(ClusterWorld world, int slots)
    {
        ClusterState state = world.State;
        var reports = new NodeReports(
            state.Nodes.Skip(1).ToDictionary(node => node.Id, node => ReportOf(state, node.Id)),
            new Dictionary<uint, string>());
        var planner = new Planner(new ControlOptions { RebuildSlots = slots }, ClusterServices.PlanStep);
        planner.Collect(new UpkeepFacts(state, Leads: true, Jobs: [], Lost: [1], BadDisks: [], 0, 0), []);
        Plan plan = planner.Decide(new(new(state, [], null, "b", default), reports), nowMs: 0, unixMs: 0);
        Assert.Empty(plan.Defects);
        return plan;
    }

    internal static NodeReport ReportOf(ClusterState state, uint node) => new()
    {
        Node = node, Version = "", Level = ClusterRules.Level, FreeBytes = 1L << 40, TotalBytes = 1L << 40,
        CertificateExpiresAt = default, Orphans = [], Attachments = [],
        Replicas =
        [
            .. from volume in state.Volumes
               from replica in volume.Replicas
               where replica.Node == node
               select new ReplicaStatus { Name = new(volume.Id, replica.Id), Image = "", IsOpen = true },
        ],
    };
}
