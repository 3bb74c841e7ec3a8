using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>
/// The controller of a volume with replicas on nodes a and b. Node b has it, and the witness c decides.
/// </summary>
public sealed class PairControlTests
{
    private static readonly uint[] s_voters = [1, 2, 3];

    private readonly ClusterWorld _world = ClusterWorld.WithPair(4);
    private readonly ClusterController _controller = new(3, new ControlOptions());
    private long _nowMs;

    [Fact]
    public void OneReplicaIsEnoughForAFailover()
    {
        _ = Pass(5000, 1, 2, 3);
        AttachVolume command = Assert.IsType<TakeOverAction>(Assert.Single(Pass(3000, 1, 3))).Command;
        Assert.Equal((1u, _world.V.Configuration.Number), (command.Node, command.Configuration));
        _world.Done(command);
    }

    [Fact]
    public void TheForecastAgrees()
    {
        Assert.Equal(1u, ForecastOf(2).TakeOvers["v"].Node);
        _world.Enforce(_world.Exclusion(2));
        Assert.Empty(ForecastOf(2).TakeOvers);
    }

    [Fact]
    public void TheWitnessNeverTakesOver()
    {
        _world.Done(new ChangeNode(1, _world.State.Node(1)!.Version) { Standing = NodeStanding.Cordoned });
        Waits("no other node can take over");
    }

    [Fact]
    public void AnExcludedReplicaDoesNotTakeOver()
    {
        _world.Enforce(_world.Exclusion(2));
        Waits("unreachable: node b; excluded, and so without the newest writes: node a");
    }

    [Fact]
    public void ALatchedVolumeNeedsBothReplicas()
    {
        _world.Done(new SkipRevisions(_world.State.Revision));
        Waits("1 of its 2 replicas are reachable, and 2 are needed");
    }

    [Fact]
    public void AVotingReplicaIsPreferredToAnExcludedOne()
    {
        _world.Done(new AddReplica("v", _world.V.Version, new ReplicaSpecification(4, ClusterWorld.Id(4))));
        _world.Regroup(new GroupRecord([1, 2, 3], 2));
        _world.Enforce(_world.Exclusion(2, 3));
        Assert.Equal(4u, ForecastOf(2).TakeOvers["v"].Node);
    }

    private void Waits(string why)
    {
        _ = Pass(5000, 1, 2, 3);
        Assert.Empty(Pass(5000, 1, 3));
        Assert.Contains(why, _controller.Notes.Single(note => note.Kind == EventKinds.FailoverWaits).Text);
    }

    private FailoverForecast ForecastOf(uint lost) => FailoverForecast.Of(
        new ControlMoment(_world.State, s_voters, Leads: true, 0, 0),
        [.. _world.State.Nodes.Select(node => new LiveNode(BeatOf(node.Id), 0))], new ControlOptions(), lost,
        nextLeader: 1);

    // Time passes, and the given nodes send heartbeats.
    private List<ControlAction> Pass(long ms, params uint[] heard)
    {
        var actions = new List<ControlAction>();
        for (long endMs = _nowMs + ms; _nowMs < endMs; _nowMs += ControlOptions.PeriodMs)
        {
            foreach (uint node in heard)
            {
                _controller.Hear(BeatOf(node), _nowMs);
            }

            actions.AddRange(
                _controller.Decide(new ControlMoment(_world.State, s_voters, true, _nowMs, _nowMs)).Actions);
        }

        return actions;
    }

    private static Heartbeat BeatOf(uint node) => new()
    {
        Node = node, Nonce = node * 10, HasDevices = true, IsPausing = false, Heard = [],
        Volumes = node == 2 ? [new HeldVolume("v", true, [0, 1, 2])] : [],
    };
}
