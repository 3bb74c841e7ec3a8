using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>Node a has stopped a service for a move to b, whose heartbeats do not tell of it yet.</summary>
public sealed class ServiceDepartureTests
{
    private readonly ClusterWorld _cluster = ClusterWorld.Of(3);
    private readonly ClusterController _leader = new(1, new ControlOptions());
    private long _nowMs;

    public ServiceDepartureTests()
    {
        _cluster.Done(ClusterWorld.Volume("v", 1, 2, 3));
        _cluster.Done(new ChangeVolume("v", _cluster.Version("v")) { Standing = VolumeStanding.Ready });
        _cluster.Done(new AttachVolume("v", 1, 1, 0, 0) { Nbd = "" });
        _cluster.Done(new DefineService("web", 0, new() { Volumes = [new("v", null)] }) { Starts = true });
        for (int beat = 0; beat < 20; beat++)
        {
            Assert.Null(Beat(hasSpareChecked: false));
        }

        _cluster.Done(new ChangeService("web", Service.Version) { Departure = new() { Node = 2 } });
    }

    private ServiceRecord Service => _cluster.State.Service("web")!;

    [Fact]
    public void TheLeaderWaitsForTheNextHeartbeat()
    {
        Assert.Null(Beat(hasSpareChecked: false));
        Assert.Equal(2u, Assert.IsType<PlaceService>(Beat(hasSpareChecked: true)).Parts[0].Node);
    }

    [Fact]
    public void TheMoveIsCalledOffAfterThreeHeartbeats()
    {
        for (int beat = 0; beat < 3; beat++)
        {
            Assert.Null(Beat(hasSpareChecked: false));
        }

        ChangeService refused = Assert.IsType<ChangeService>(Beat(hasSpareChecked: false));
        Assert.Contains("has not checked", refused.Refusal);
    }

    private ClusterCommand? Beat(bool hasSpareChecked)
    {
        _nowMs += ControlOptions.PeriodMs;
        uint[] nodes = [1, 2, 3];
        foreach (uint node in nodes)
        {
            ServiceStage stage = node == 1 ? ServiceStage.Stopped : ServiceStage.Ready;
            _leader.Hear(
                new Heartbeat
                {
                    Node = node, Nonce = node, HasDevices = true, IsPausing = false,
                    Level = ClusterRules.Level, Heard = [], Volumes = [],
                    Services = node == 1 || hasSpareChecked ? [new("web", Service.Version, stage)] : null,
                },
                _nowMs);
        }

        return _leader.Decide(new ControlMoment(_cluster.State, nodes, Leads: true, _nowMs, _nowMs))
            .ServiceActions.SingleOrDefault()?.Command;
    }
}
