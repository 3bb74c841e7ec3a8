using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Admin;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>A node's disks in the cluster's state, and the choice among them.</summary>
public sealed class DiskCommandTests
{
    private static readonly DiskRecord s_data = new(DiskRecord.FirstName, null), s_one = new("one", "/one");

    private readonly ClusterWorld _world = ClusterWorld.WithVolume();

    [Fact]
    public void ADiskWithAReplicaStays()
    {
        _world.Done(Disks(s_data, s_one));
        _world.Not(CommandStatus.Refused, "has a replica of volume v", Disks(s_one));
        _world.Not(CommandStatus.Invalid, "the same name", Disks(s_data, s_one, s_one with { Path = "/b" }));
        _world.Not(CommandStatus.Invalid, "needs a path", Disks(s_data, s_one with { Path = "one" }));
        _world.Done(Disks(s_data));
        Assert.Null(_world.State.Node(1)!.StoredDisks);
    }

    [Fact]
    public void AReplicaGoesToADiskOfItsClassThatWorks()
    {
        _world.Done(Disks(s_data, s_one));
        NodeCapacity large = new(1, 1L << 40), fast = new(1, 1L << 30) { Disk = "one", Class = "nvme" };
        string On(string? wanted, params NodeCapacity[] rooms) =>
            new DiskChoice(_world.State, rooms, 1 << 29, wanted).On(1);

        Assert.Equal(("data", "one"), (On(null, large, fast), On("nvme", large, fast)));
        Assert.Equal("one", On(null, large with { DiskProblem = "read-only" }, fast));
        Assert.Contains(
            "no disk of class hdd", Assert.Throws<CommandException>(() => On("hdd", large, fast)).Message);
    }

    [Fact]
    public void PlacementLeavesOutANodeWithTheMostReplicas()
    {
        NodeView full = Samples.Node(1, "a") with { Replicas = 109, MaxReplicas = ReplicaLimit.For(1024) };
        IReadOnlyList<uint> Place(NodeView first, int replicas) => Placement.Require(
            _world.State, [.. first.Rooms(), .. Samples.Node(2, "b").Rooms()], [], replicas, replicas, 4096,
            DomainSpread.Prefer);

        Assert.Equal([2u], Place(full, 1));
        Assert.Equal(2, Place(full with { Replicas = 108 }, 2).Count);
        Assert.Contains(
            "has 109 replicas, the most that its limit on open files allows",
            Assert.Throws<CommandException>(() => Place(full, 2)).Message);
    }

    private SetDisks Disks(params DiskRecord[] disks) => new(1, _world.State.Node(1)!.Version, disks);
}
