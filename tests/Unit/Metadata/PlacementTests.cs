using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Where replicas are placed, and why placement fails.</summary>
public sealed class PlacementTests
{
    private const long Size = 100;

    [Fact]
    public void TheMostRoomComesFirst()
    {
        ClusterState state = ClusterWorld.Of(4).State;
        Assert.Equal([2u, 4, 3], Choose(state, [Room(1, 200), Room(2, 500), Room(3, 300), Room(4, 500)], 3));
    }

    [Fact]
    public void OtherDomainsComeBeforeRoom()
    {
        ClusterState state = InDomains("x", "x", "y", "");
        NodeCapacity[] rooms = [Room(1, 900), Room(2, 800), Room(3, 200), Room(4, 100)];
        Assert.Equal([1u, 3, 4], Choose(state, rooms, 3));
        Assert.Equal([1u, 3, 4, 2], Choose(state, rooms, 4));
        Assert.Equal([3u, 4], Choose(state, rooms, 2, taken: [1], DomainSpread.Require));
    }

    [Fact]
    public void WhyNotIsToldForEachNode()
    {
        ClusterWorld world = ClusterWorld.Of(5);
        world.Done(new ChangeNode(4, world.State.Node(4)!.Version) { Standing = NodeStanding.Cordoned });
        string? problem = Placement.Choose(
            world.State, [Room(1, 500), Room(2, 99), Room(4, 500), Room(5, 500)], [5], 2, Size,
            DomainSpread.Prefer, out IReadOnlyList<uint> nodes);
        Assert.Empty(nodes);
        Assert.Equal("2 replicas of 100 B cannot be placed, because only node a can take one: node b has " +
            "99 B free; node c does not answer; node d is cordoned; node e has a replica already. To fix " +
            "this, free some space, add a node, or allow volumes to overcommit disk space: qublk cluster " +
            "set --overcommit 1.1",
            problem);

        ClusterState together = InDomains("x", "x");
        problem = Placement.Choose(
            together, [Room(1, 500), Room(2, 500)], [], 2, Size, DomainSpread.Require, out _);
        Assert.Contains("node b is in failure domain 'x', which has a replica already", problem);
        Assert.EndsWith("or ask for fewer with --replicas 1", problem, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(3, 2, "begin with 2 replicas by giving --allow-degraded")]
    [InlineData(3, 3, "ask for fewer with --replicas 2")]
    [InlineData(2, 2, "ask for fewer with --replicas 2")]
    public void AllowDegradedIsAdvisedIfItWouldWork(int nodes, int leastDegraded, string advice) =>
        Assert.Contains(advice, Placement.Choose(
            ClusterWorld.Of(nodes).State, [Room(1, 500), Room(2, 500)], [], 3, Size, DomainSpread.Prefer,
            out _, leastDegraded: leastDegraded), StringComparison.Ordinal);

    [Fact]
    public void ReservedSpaceIsNotReservedAgain()
    {
        ClusterWorld world = ClusterWorld.Of(2);
        NodeCapacity[] rooms = [new(1, 1000, 901), new(2, 150, 50)];
        Assert.Equal([2u], Choose(world.State, rooms, 1));
        string? problem = Placement.Choose(
            world.State, rooms, [], 2, Size, DomainSpread.Prefer, out _);
        Assert.Contains("node a has 1000 B free, and its volumes may still grow by 901 B.", problem);
        Assert.EndsWith("qublk cluster set --overcommit 1.1", problem, StringComparison.Ordinal);

        world.Done(new ChangeCluster(1.1));
        Assert.Equal([1u, 2], Choose(world.State, rooms, 2));
        world.Not(CommandStatus.Invalid, "overcommit of 0.5", new ChangeCluster(0.5));
    }

    // Overcommit does not apply to a full disk.
    [Fact]
    public void NothingIsPromisedOfAFullDisk()
    {
        ClusterWorld world = ClusterWorld.Of(1);
        world.Done(new ChangeCluster(ClusterRules.MaxOvercommit));
        string? problem = Placement.Choose(
            world.State, [new NodeCapacity(1, 0)], [], 1, Size, DomainSpread.Prefer, out _);
        Assert.EndsWith("free some space, or add a node", problem, StringComparison.Ordinal);
    }

    private static NodeCapacity Room(uint node, long bytes) => new(node, bytes);

    private static IReadOnlyList<uint> Choose(
        ClusterState state, NodeCapacity[] rooms, int count, uint[]? taken = null,
        DomainSpread spread = DomainSpread.Prefer)
    {
        Assert.Null(Placement.Choose(state, rooms, taken ?? [], count, Size, spread, out var nodes));
        return nodes;
    }

    private static ClusterState InDomains(params string[] domains)
    {
        ClusterWorld world = ClusterWorld.Of(domains.Length);
        for (uint node = 1; node <= domains.Length; node++)
        {
            world.Done(new ChangeNode(node, world.State.Node(node)!.Version) { Domain = domains[node - 1] });
        }

        return world.State;
    }
}
