using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>A maintenance in the metadata and in the controller. Node 1 decides.</summary>
public sealed class MaintenanceTests
{
    private readonly ControlOptions _options = new();
    private readonly ClusterWorld _cluster = ClusterWorld.WithVolume(4);
    private readonly ClusterController _controller = new(1, new ControlOptions());
    private readonly List<ControlNote> _notes = [];
    private long _nowMs = 100_000;

    private NodeRecord Node => _cluster.State.Node(3)!;

    [Fact]
    public void ReplicasWaitForItsEndAndThenForTheUsualTime()
    {
        _cluster.Done(new AttachVolume("v", 1, 10, 0, 0));
        _cluster.Done(new BeginMaintenance(3, 0, []));
        Assert.Empty(Pass(3 * _options.RebuildMs, 1, 2, 4));
        Assert.Empty(_notes);

        _cluster.Done(new EndMaintenance(3));
        Assert.Empty(Pass(_options.RebuildMs - 1000, 1, 2, 4));
        Assert.Equal(EventKinds.NodeSilent, Assert.Single(_notes).Kind);
        Assert.False(_controller.IsLost(3, _nowMs));
        _ = Pass(2000, 1, 2, 4);
        Assert.True(_controller.IsLost(3, _nowMs));
    }

    [Theory]
    [InlineData(true, 2u)]
    [InlineData(false, 1u)]
    public void ANodeInMaintenanceIsNoFailoverTarget(bool isMaintained, uint target)
    {
        _cluster.Done(new ChangeVolume("v", _cluster.Version("v")) { Failover = FailoverPolicy.Auto });
        _cluster.Done(new AttachVolume("v", 4, 40, 0, 0));
        _cluster.Done(isMaintained ? new BeginMaintenance(1, 0, []) : new EndMaintenance(1));
        Assert.Empty(Pass(2000, 1, 2, 3, 4));
        Assert.Equal(target, Assert.IsType<TakeOverAction>(Assert.Single(Pass(3000, 1, 2, 3))).Command.Node);
    }

    [Theory]
    [InlineData(null, null, "Active")]
    [InlineData("Cordoned", null, "Cordoned")]
    [InlineData("Draining", null, "Draining")]
    [InlineData(null, "Cordoned", "Cordoned")]
    public void AnOperatorsCordonOutlastsIt(string? before, string? during, string after)
    {
        Stand(before);
        _cluster.Done(new BeginMaintenance(3, 5, []));
        Stand(during);
        _cluster.Not(CommandStatus.Refused, "no new replicas", ClusterWorld.Volume("w", 3));
        _cluster.Not(CommandStatus.Refused, "--end",
            new ChangeNode(3, Node.Version) { Standing = NodeStanding.Active });
        _cluster.Done(new BeginMaintenance(3, 9, []));
        Assert.Equal(5, Node.Maintenance!.SinceMs);
        _cluster.Done(new EndMaintenance(3));
        _cluster.Done(new EndMaintenance(3));
        Assert.Equal((after, null), ($"{Node.Standing}", Node.Maintenance));

        void Stand(string? standing) => _cluster.Done(new ChangeNode(3, Node.Version)
        {
            Standing = standing is null ? null : Enum.Parse<NodeStanding>(standing),
        });
    }

    [Fact]
    public void TwoOperatorsCannotOverlookEachOther()
    {
        _cluster.Done(new BeginMaintenance(3, 0, []));
        _cluster.Not(CommandStatus.Conflict, "node c", new BeginMaintenance(2, 0, []));
        _cluster.Not(CommandStatus.Invalid, "invalid", new BeginMaintenance(2, long.MaxValue, [3]));
        _cluster.Not(CommandStatus.NotFound, "no node", new BeginMaintenance(9, 0, [3]));
        _cluster.Done(new BeginMaintenance(2, 0, [3]));
    }

    private List<ControlAction> Pass(long ms, params uint[] alive)
    {
        List<ControlAction> actions = [];
        for (long endMs = _nowMs + ms; _nowMs < endMs; _nowMs += 500)
        {
            Array.ForEach(alive, node => _controller.Hear(
                new Heartbeat
                {
                    Node = node, Nonce = node * 10, HasDevices = true, IsPausing = false, Heard = [],
                    Volumes = [new HeldVolume("v", true, [0, 1])],
                },
                _nowMs));
            ControlPlan plan = _controller.Decide(new(_cluster.State, [1, 2, 3], true, _nowMs, _nowMs));
            actions.AddRange(plan.Actions);
            _notes.AddRange(plan.Notes);
        }

        return actions;
    }
}
