using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>Node 3 of three has twenty volumes, and fails.</summary>
public sealed class ManyFailoversTests
{
    private readonly ClusterWorld _world = ClusterWorld.Of(3);

    public ManyFailoversTests()
    {
        foreach (string name in Enumerable.Range(10, 20).Select(number => $"v{number}"))
        {
            _world.Done(ClusterWorld.Volume(name, 1, 2, 3) with { Failover = FailoverPolicy.Auto });
            _world.Done(new ChangeVolume(name, _world.Version(name)) { Standing = VolumeStanding.Ready });
            _world.Done(new AttachVolume(name, 3, 3, 0, 0) { Nbd = "" });
        }
    }

    [Fact]
    public void TheyStayTogetherAndOneConflictHoldsUpNoOther()
    {
        AttachVolume[] parts =
            [.. PlanAfter(BeatOf(3)).Actions.Cast<TakeOverAction>().Select(action => action.Command)];
        Assert.Single(parts.DistinctBy(part => part.Node));

        _world.Done(new AttachVolume("v11", 3, 3, 0, 0) { Nbd = "" });
        CommandAnswer answer = _world.Done(new FailOverVolumes(parts));
        Assert.Equal(CommandStatus.Conflict, answer.Parts![1].Status);
        Assert.Equal("v11", Assert.Single(_world.State.Volumes, volume => volume.Attachment!.Node == 3).Name);
        Assert.Distinct(_world.State.Volumes.Select(volume => volume.Version));
    }

    [Fact]
    public void TheCommandHoldsOnlyFailovers()
    {
        var release = new ReleaseVolume("v10", 1, 1);
        ClusterCommand[][] wrong =
        [
            null!, [null!], [release, new RevokeToken("t")], [new FailOverVolumes([])],
            [.. Enumerable.Repeat(release, FailOverVolumes.MaxParts + 1)],
        ];
        Assert.All(wrong, parts => _world.Not(CommandStatus.Invalid, "list", new FailOverVolumes(parts)));
    }

    [Fact]
    public void AHeartbeatListsOnlyVolumesThatAreNotWell()
    {
        Heartbeat whole = BeatOf(3) with
        {
            Volumes =
            [
                new("v11", false, [0, 1, 2]), new("v12", true, [1, 2]),
                .. _world.State.Volumes.Skip(3).Select(one => new HeldVolume(one.Name, true, [0, 1, 2])),
            ],
        };
        Heartbeat brief = whole.WithoutHealthy(_world.State);
        Assert.Equal(["v10", "v11", "v12"], brief.Volumes.Select(one => one.Volume), StringComparer.Ordinal);
        Assert.False(brief.Of(_world.State.Volumes[0])!.IsServed);
        Assert.All(_world.State.Volumes.Skip(1), one => Assert.Equivalent(whole.Of(one), brief.Of(one)));
        Assert.Equal(2u, ((TakeOverAction)PlanAfter(brief).Actions[2]).Command.Node);

        _world.Done(new AttachVolume("v20", 3, 3, 0, 0) { Nbd = "" });
        Assert.Null(brief.Of(_world.State.Volume("v20")!));
    }

    private static Heartbeat BeatOf(uint node) => new()
    {
        Node = node, Nonce = node, HasDevices = true, IsPausing = false, Level = ClusterRules.Level,
        Heard = [], Volumes = [],
    };

    private ControlPlan PlanAfter(Heartbeat last)
    {
        var controller = new ClusterController(1, new ControlOptions());
        controller.Hear(last, 0);
        return Enumerable.Range(0, 100).Select(beat =>
        {
            long nowMs = beat * ControlOptions.PeriodMs;
            controller.Hear(BeatOf(1), nowMs);
            controller.Hear(BeatOf(2), nowMs);
            return controller.Decide(new ControlMoment(_world.State, [1, 2, 3], Leads: true, nowMs, nowMs));
        }).First(plan => plan.Actions.Count > 0);
    }
}
