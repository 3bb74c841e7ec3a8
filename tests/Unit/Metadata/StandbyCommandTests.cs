using Ublk.ControlPlane.Metadata;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Promotions and demotions in the cluster's state.</summary>
public sealed class StandbyCommandTests
{
    private readonly ClusterWorld _world = WithVolume();

    [Theory]
    [InlineData(true, false)]
    [InlineData(true, true)]
    [InlineData(false, true)]
    public void AFallbackLeavesANewMemberUnusable(bool hasSnapshots, bool abandons)
    {
        _world.Done(Volume("log", 1) with { Filling = StandbyRules.Filling });
        _world.Done(new ChangeVolume("log", _world.Version("log")) { Standing = VolumeStanding.Ready });
        _world.Done(new DemoteVolumes([_world.V.Id]));
        string[] ids = [_world.V.Id, _world.State.Volume("log")!.Id];
        _world.Done(new BeginStandby(
            new()
            {
                Id = Id(5), Access = "", SourceCluster = "", Policy = new(),
                Members = [.. ids.Select(id => new StandbyMember(id, id, ""))],
                Point = StandbyPoint.Fallback("before"),
            },
            [new(1, "", ""), null]));
        if (hasSnapshots)
        {
            _world.Done(new RecordSnapshots([.. ids.Select(SnapshotOf)], IsAdoption: false));
        }

        _world.Done(_world.State.Standbys[0].Promotion(_world.State) with { AbandonsEmpty = abandons });
        Assert.True(_world.State.Volume("log") is { IsComplete: false, Restore: not { Problem: null } });
        Assert.True(_world.V is { Filling: null, Restore: null or { Problem: null } });
    }

    [Theory]
    [InlineData(null)]
    [InlineData(StandbyRules.UnnamedSuccessor)]
    public void ASwitchAcrossAnUpgradeIsToldASafeWay(string? recorded)
    {
        var demote = new DemoteVolumes([_world.V.Id]) { Successors = [Id(7)] };
        _world.Done(demote with { Successors = recorded is null ? null : [recorded] });
        _world.Not(CommandStatus.Refused, "make it writable again", demote);
        _world.Done(new DemoteVolumes([_world.V.Id], IsDemoted: false));
        _world.Done(demote);
    }

    [Theory]
    [InlineData(0, null)]
    [InlineData(1, "the link is down")]
    [InlineData(2, null)]
    public void ASwitchThatIsCalledOffTakesNoFurtherStep(int stepsDone, string? failure)
    {
        string id = _world.V.Id;
        StandbyRecord Now() => _world.State.Standbys[0];
        Func<ClusterCommand>[] steps =
        [
            () => new BeginRound(Id(5), Now().Version),
            () => new EndRound(Id(5), Now().Version, new("last", 2), [new(2, "", "")]),
            () => new PromoteStandby(Id(5), Now().Version, []),
        ];
        _world.Done(new DemoteVolumes([id]));
        _world.Done(new BeginStandby(
            new()
            {
                Id = Id(5), Access = "", SourceCluster = "", Policy = new(), Members = [new(id, id, "")],
                Point = new("before", 1), IsReceiving = true, IsSwitching = true, Problem = failure,
            },
            [null]));
        Array.ForEach(steps[..stepsDone], step => _world.Done(step()));

        ClusterCommand next = steps[stepsDone]();
        _world.Done(Now().GiveUpSwitch(StandbyRules.CalledOff));
        _world.Not(CommandStatus.Conflict, "changed meanwhile", next);
        Assert.False(Now().IsSwitching);
        Assert.Equal((StandbyRules.CalledOff, failure), (Now().Trouble!.WhyNoSwitch, Now().Trouble!.Failure));
    }

    private static NewSnapshot SnapshotOf(string volume) => new(volume, new()
    {
        Id = Id(6), Name = "before", Mark = "", TakenAt = default, SizeBytes = 0, Copies = [new(1, 1)],
        IsScheduled = true, Digest = "",
    });
}
