using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>An operator's change of the number of replicas, beside one that the cluster has begun.</summary>
public sealed class ReplicaChangeRulesTests
{
    private VolumeRecord _volume = ClusterWorld.WithVolume().V;

    [Fact]
    public void AnAutomaticAdditionIsAnObstacleUntilItsReplicaVotes()
    {
        JobStep asked = JobStep.NewReplica(_volume, leaving: null);
        Assert.Contains("wait for its end", ObstacleOf(asked, JobStep.NewReplica(_volume, leaving: null)));
        JobStep done = asked with { Incarnation = _volume.Replicas[2].Incarnation };
        Assert.Null(ObstacleOf(asked, done));

        ConfigurationRecord joint = _volume.Configuration with { Next = _volume.Configuration.Group };
        _volume = _volume with { Configuration = joint };
        Assert.Contains("wait for its end", ObstacleOf(asked, done));
    }

    [Fact]
    public void AnAutomaticRemovalIsAnObstacleUntilItsReplicaHasLeft()
    {
        var asked = new JobStep(JobStepKind.RemoveReplica, _volume.Id) { Leaving = _volume.Replicas[0] };
        Assert.Contains("wait for its end", ObstacleOf(asked, asked with { Leaving = _volume.Replicas[1] }));
        Assert.Null(ObstacleOf(asked, asked with { Leaving = _volume.Replicas[1] with { Id = 9 } }));
    }

    private string? ObstacleOf(JobStep asked, JobStep automatic) => ReplicaChangeRules.ObstacleOf(
        _volume, asked, [JobRecord.Of(JobKind.Policy, _volume, "change", automatic)]);
}
