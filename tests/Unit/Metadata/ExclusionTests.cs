using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>What the metadata does with exclusions. Node 2 has the volume, and node 3 is a witness.</summary>
public sealed class ExclusionTests
{
    private static readonly GroupRecord s_both = new([1, 2], 2), s_second = new([2], 1);

    private readonly ClusterWorld _world = ClusterWorld.WithPair(4);

    private VolumeRecord V => _world.V;

    [Fact]
    public void AnExcludedReplicaIsKeptUntilItIsBack()
    {
        ulong before = V.Configuration.Number;
        _world.Enforce(_world.Exclusion(2));
        Assert.Equal(
            (before + 1, s_second, s_both), (V.Configuration.Number, V.Configuration.Group, V.Wanted));
        Assert.Equal((true, false), (V.IsExcluded(1), V.IsExcluded(2)));
        _world.Not(CommandStatus.Refused, "expected back", new DropReplica("v", V.Version, 1));
        _world.Regroup(s_both);
        Assert.Null(V.Wanted);
    }

    [Fact]
    public void OnlyOneSurvivorGoesOn()
    {
        ExcludeReplicas other = _world.Exclusion(1);
        _world.Done(_world.Exclusion(2));
        _world.Not(CommandStatus.Conflict, "other replicas", other);
        _world.Not(CommandStatus.Conflict, "other replicas", _world.Exclusion(1));
    }

    [Fact]
    public void AnExclusionAndAFailoverCannotBothHappen()
    {
        AttachVolume Failover() => new("v", 1, 10, V.Epoch, 0)
        {
            TakesOver = true, Configuration = V.Configuration.Number,
        };
        AttachVolume late = Failover();
        _world.Enforce(_world.Exclusion(2));
        _world.Not(CommandStatus.Conflict, "have changed", late);

        _world.Regroup(s_both);
        ExcludeReplicas former = _world.Exclusion(2);
        _world.Done(Failover());
        _world.Not(CommandStatus.Conflict, "another writer", former);
    }

    [Theory]
    [InlineData]
    [InlineData(9u)]
    public void SurvivorsMustBeMembers(params uint[] survivors) =>
        _world.Not(CommandStatus.Conflict, "other replicas", _world.Exclusion(survivors));

    [Fact]
    public void InAJointConfigurationOnlyTheOldGroupSurvives()
    {
        _world.Enforce(_world.Exclusion(2));
        ConfigurationRecord now = V.Configuration;
        _world.Done(new Configure("v", V.Version, now with { Number = now.Number + 1, Next = s_both }));
        _world.Not(CommandStatus.Conflict, "other replicas", _world.Exclusion(1));
        _world.Done(_world.Exclusion(2));
        Assert.Equal((s_second, null, s_both), (V.Configuration.Group, V.Configuration.Next, V.Wanted));
    }

    [Fact]
    public void SwitchingToAutoLatchesAndNeverForbids()
    {
        _world.Done(new ChangeVolume("v", V.Version) { Degrade = DegradePolicy.Auto });
        Assert.False(V.IsLatched);
        _world.Done(new ChangeVolume("v", V.Version) { Degrade = DegradePolicy.Never });
        _world.Not(CommandStatus.Refused, "--degrade never", _world.Exclusion(2));
        ulong stale = V.Version;
        _world.Done(new ChangeVolume("v", V.Version) { Degrade = DegradePolicy.Auto });
        _world.Not(CommandStatus.Refused, "in sync together", _world.Exclusion(2));
        _world.Not(CommandStatus.Conflict, "changed meanwhile", new UnlatchVolume("v", stale));
        _world.Done(new UnlatchVolume("v", V.Version));
        _world.Done(_world.Exclusion(2));
    }

    [Fact]
    public void LostCommandsLatchEveryVolumeThatMayDegrade()
    {
        _world.Done(ClusterWorld.Volume("plain", 1, 2));
        var early = new UnlatchVolume("v", V.Version);
        _world.Done(new SkipRevisions(_world.State.Revision + 100));
        Assert.Equal((true, false), (V.IsLatched, _world.State.Volume("plain")!.IsLatched));
        _world.Not(CommandStatus.Conflict, "changed meanwhile", early);
        _world.Not(CommandStatus.Refused, "in sync together", _world.Exclusion(2));
    }

    [Fact]
    public void AnAcceptedLossMayKeepTheExcludedReplica()
    {
        _world.Enforce(_world.Exclusion(2));
        _world.Done(new DetachVolume("v", V.Attachment!.Epoch));
        _world.Done(new AcceptLoss("v", V.Version, [1]));
        Assert.Equal((new GroupRecord([1], 1), null), (V.Configuration.Group, V.Wanted));
        Assert.Equal([2u], V.GivenUp);
    }

    [Fact]
    public void AHealedGroupFailsOverWithoutAPause()
    {
        AttachVolume Failover(uint node) => new("v", node, node * 10, V.Epoch, 0)
        {
            TakesOver = true, Reason = "silent", NowMs = 1000,
        };
        _world.Done(Failover(1));
        _world.Enforce(_world.Exclusion(1));
        _world.Not(CommandStatus.Refused, "failed over 1 times", Failover(2));
        _world.Regroup(s_both);
        _world.Done(Failover(2));
    }

    [Fact]
    public void RemovingAnExcludedReplicaChangesNoVoter()
    {
        _world.Enforce(_world.Exclusion(2));
        Assert.Equal(1, Change(_ => s_second));
        Assert.Equal((s_second, null), (V.Configuration.Group, V.Wanted));
        _world.Done(new DropReplica("v", V.Version, 1));
    }

    [Fact]
    public void ANewQuorumWaitsForTheExcludedReplica()
    {
        _world.Enforce(_world.Exclusion(2));
        Assert.Equal(1, Change(group => group with { WriteQuorum = 1 }));
        Assert.Equal((s_second, s_both with { WriteQuorum = 1 }), (V.Configuration.Group, V.Wanted));
    }

    [Fact]
    public void ANewReplicaVotesWhileTheExcludedOneIsAway()
    {
        _world.Enforce(_world.Exclusion(2));
        _world.Done(new AddReplica("v", V.Version, new ReplicaSpecification(4, ClusterWorld.Id(4))));
        var all = new GroupRecord([1, 2, 3], 3);
        Assert.Equal(2, Change(_ => all));
        Assert.Equal((new GroupRecord([2, 3], 2), all), (V.Configuration.Group, V.Wanted));

        // That would leave one replica where the operator counts two.
        Assert.Contains("left with 1 of its replicas", GroupChange.Next(V, _ => s_both, out Configure? step));
        Assert.Null(step);
    }

    [Fact]
    public void TheLoneReplicaCannotBeRemoved()
    {
        _world.Enforce(_world.Exclusion(2));
        Assert.Contains("left with 0 of its replicas", GroupChange.Next(V, _ => new([1], 1), out _));
        ConfigurationRecord next = V.Configuration with { Number = V.Configuration.Number + 1 };
        _world.Not(CommandStatus.Invalid, "not all wanted", new Configure("v", V.Version, next)
        {
            Wanted = new GroupRecord([1], 1),
        });
    }

    [Fact]
    public void OnlyPairsBesideAWitnessDegradeByDefault() => Assert.Equal(
        [DegradePolicy.Auto, DegradePolicy.Never, DegradePolicy.Never],
        [
            DegradeRules.UsualFor(_world.State, 2), DegradeRules.UsualFor(_world.State, 3),
            DegradeRules.UsualFor(ClusterWorld.Of(3).State, 2),
        ]);

    [Fact]
    public void MaintenanceWaitsForTheVolumesThatCanShrink()
    {
        JobRecord job = MaintenanceJob.Of(_world.State, _world.State.Node(2)!, []);
        Assert.Equal([JobStepKind.MoveVolume, JobStepKind.StepAside], job.Steps.Select(step => step.Kind));
        Assert.Contains("volume v is on one replica", job.Result);

        job = MaintenanceJob.Of(_world.State, _world.State.Node(2)!, ["v"]);
        Assert.DoesNotContain("one replica", job.Result);
    }

    // Returns the number of steps.
    private int Change(Func<GroupRecord, GroupRecord> change)
    {
        for (int steps = 0; ; steps++)
        {
            Assert.Null(GroupChange.Next(V, change, out Configure? step));
            if (step is null)
            {
                return steps;
            }

            _world.Enforce(step);
        }
    }
}
