using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Explain;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>The next step towards the replicas that a volume should have. Replica N is on node N.</summary>
public sealed class ReplicaUpkeepTests
{
    private readonly ClusterWorld _world = ClusterWorld.Of(5);

    private static FactsBuilder Remote => FactsBuilder.Healthy.Record(record => record with
    {
        StoredPolicies = new() { Local = LocalPolicy.Follow },
        Attachment = record.Attachment! with { Node = 4 },
    });

    [Fact]
    public void ReplicasAreAddedOneByOneAndAMajorityStaysOne()
    {
        Assert.Null(Next(Wanting(FactsBuilder.Healthy, 3, 2)));
        Assert.Equal((null, 4u, 3), Next(Wanting(FactsBuilder.Healthy, 5, 3)));
        Assert.Equal((null, 4u, 2), Next(Wanting(FactsBuilder.Healthy, 5, 2)));
        Assert.Null(Next(Wanting(FactsBuilder.Healthy, 5, 3), away: [4, 5]));
    }

    [Fact]
    public void NoReplicaIsAddedIfTheVolumeWouldThenStandStill() =>
        Assert.Null(Next(Wanting(FactsBuilder.Healthy.Away("gamma"), 4, 4), away: [3]));

    [Fact]
    public void TheLeastUsefulReplicaLeavesAndEnoughSoundOnesStay()
    {
        Assert.Equal((3u, null, 2), Next(Wanting(FactsBuilder.Healthy, 2, 2)));
        Assert.Equal((2u, null, 2), Next(Wanting(FactsBuilder.Healthy.Away("beta"), 1, 1), away: [2]));
        Assert.Equal((2u, null, 2), Next(Wanting(
            FactsBuilder.Healthy.Replica(2, one => one with { Damage = "bits differ" }), 2, 2)));
        Assert.Null(Next(Wanting(FactsBuilder.Of(5).Away("beta").Lagging(3, 9), 4, 3), away: [2]));
    }

    [Fact]
    public void AReplicaWithSnapshotsStays()
    {
        Assert.Equal((2u, null, 2), Next(Wanting(FactsBuilder.Healthy, 2, 2), withSnapshots: [3]));
        Assert.Null(Next(Wanting(FactsBuilder.Healthy, 2, 2), withSnapshots: [1, 2, 3]));
        Assert.Null(Next(Wanting(FactsBuilder.Healthy.Lagging(3, 9), 2, 2), withSnapshots: [3]));
    }

    [Fact]
    public void OnlyAVolumeWithAQuorumIsRebuilt()
    {
        FactsBuilder lacking = FactsBuilder.Healthy.Away("gamma");
        Assert.Equal((3u, 4u, 0), Next(lacking.Detached(), away: [3], lost: [3]));
        Assert.Null(Next(lacking.Detached(), away: [3]));
        Assert.Equal((3u, 4u, 0), Next(lacking, away: [3], lost: [3]));
        Assert.Null(Next(FactsBuilder.Healthy.Detached(), lost: [3]));
        Assert.Null(Next(lacking.Away("beta").Detached(), away: [2, 3], lost: [2, 3]));
    }

    [Fact]
    public void AReplicaFollowsTheWriterUnlessAFailureDomainIsLost()
    {
        Assert.Equal((3u, 4u, 0), Next(Remote));
        Assert.Equal((1u, 4u, 0), Next(Remote.Away("alpha"), away: [1]));
        Assert.Null(Next(Remote, isSettled: false));
        foreach (uint node in (uint[])[2, 4])
        {
            _world.Done(new ChangeNode(node, _world.State.Node(node)!.Version) { Domain = "rack" });
        }

        Assert.Equal((2u, 4u, 0), Next(Remote));
        Assert.Null(Next(Remote, withSnapshots: [2]));
    }

    private static FactsBuilder Wanting(FactsBuilder volume, int replicas, int quorum) =>
        volume.Record(record => record with { StoredPolicies = new() { Goal = new(replicas, quorum) } });

    private (uint? Leaving, uint? Node, int Quorum)? Next(
        FactsBuilder volume, uint[]? away = null, uint[]? lost = null, uint[]? withSnapshots = null,
        bool isSettled = true)
    {
        NodeCapacity[] rooms =
        [
            .. _world.State.Nodes.Select(node => node.Id).Except(away ?? [])
                .Select(id => new NodeCapacity(id, 1L << 40)),
        ];
        VolumeRecord record = volume.Facts.Record;
        var upkeep = new ReplicaUpkeep(_world.State, record, volume.Facts.View.Replicas)
        {
            IsLost = replica => lost?.Contains(replica.Node) == true,
            HasUnrecordedSnapshots = replica => withSnapshots?.Contains(replica.Id) == true,
            IsSettled = isSettled,
        };
        foreach (JobStep step in upkeep.Steps().Where(one => one.Obstacle is null).Select(one => one.Step))
        {
            Assert.True(
                step.IsLeavingLost || ReplicaUpkeep.DiffersFromPolicies(_world.State, record, isSettled));
            Assert.True(step.IsLeavingLost || ReplicaUpkeep.IsStillWanted(_world.State, record, step));
            if (step.Kind == JobStepKind.RemoveReplica)
            {
                return (step.Leaving?.Id, null, step.WriteQuorum);
            }

            var placement = new ReplicaPlacement(_world.State, record, step, isAutomatic: true, rooms);
            if (placement.TryChoose(out CopyTarget target) is null)
            {
                return (step.Leaving?.Id, target.Node, step.WriteQuorum);
            }
        }

        return null;
    }
}
