using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>An operator's change of the number of replicas, beside one that the cluster has begun.</summary>
public sealed class ReplicaChangeRulesTests
{
    private readonly VolumeRecord _volume = ClusterWorld.WithVolume().V;

    [Fact]
    public void AnAutomaticAdditionIsAnObstacleUntilItsReplicaVotes()
    {
        JobStep asked = JobStep.NewReplica(_volume, leaving: null);
        Assert.Contains("wait for its end", ObstacleOf(asked, JobStep.NewReplica(_volume, leaving: null)));
        Assert.Null(ObstacleOf(asked, asked with { Incarnation = _volume.Replicas[2].Incarnation }));
    }

    [Fact]
    public void AnAutomaticRemovalIsAnObstacleUntilItsReplicaHasLeft()
    {
        var asked = new JobStep(JobStepKind.RemoveReplica, _volume.Id) { Leaving = _volume.Replicas[0] };
        Assert.Contains("wait for its end", ObstacleOf(asked, asked with { Leaving = _volume.Replicas[1] }));
        Assert.Null(ObstacleOf(asked, asked with { Leaving = _volume.Replicas[1] with { Id = 9 } }));
    }

    private string? ObstacleOf(JobStep asked, JobStep automatic) => ReplicaChangeRules.ObstacleOf(
        _volume, asked, [new JobRecord(_volume.Name, JobRecord.UpkeepTitle + "change", [automatic])]);
}
