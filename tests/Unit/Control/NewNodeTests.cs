using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Tests.Unit.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Control;

/// <summary>A node that joins an old cluster has not been silent since before it existed.</summary>
public sealed class NewNodeTests
{
    private readonly ControlOptions _options = new();
    private readonly ClusterWorld _cluster = ClusterWorld.WithVolume(4);
    private readonly ClusterController _controller = new(1, new ControlOptions());
    private long _nowMs = 100_000;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ANewNodesReplicaIsKeptUntilTheNodeCountsAsLost(bool saysItStarts)
    {
        _cluster.Done(new AttachVolume("v", 1, 10, 0, 0));
        ClusterState before = _cluster.State with { Nodes = [.. _cluster.State.Nodes.Take(3)] };
        Assert.Empty(Pass(before, 2 * _options.RebuildMs));

        _cluster.Done(new AddReplica("v", _cluster.Version("v"), new(4, ClusterWorld.Id(44))));
        if (saysItStarts)
        {
            _controller.Hear(BeatOf(4) with { Nonce = 0, IsPausing = true }, _nowMs);
        }

        Assert.Empty(Pass(_cluster.State, _options.RebuildMs - 1000));
        Assert.False(_controller.IsLost(4, _nowMs));
        _ = Pass(_cluster.State, 2000);
        Assert.True(_controller.IsLost(4, _nowMs));
    }

    private static Heartbeat BeatOf(uint node) => new()
    {
        Node = node, Nonce = node * 10, HasDevices = true, IsPausing = false, Heard = [],
        Volumes = node == 1 ? [new HeldVolume("v", true, [0, 1, 2])] : [],
    };

    private List<ControlAction> Pass(ClusterState state, long ms)
    {
        uint[] voters = [1, 2, 3];
        List<ControlAction> actions = [];
        for (long endMs = _nowMs + ms; _nowMs < endMs; _nowMs += 500)
        {
            Array.ForEach(voters, node => _controller.Hear(BeatOf(node), _nowMs));
            actions.AddRange(_controller.Decide(new(state, voters, true, _nowMs, _nowMs)).Actions);
        }

        return actions;
    }
}
