using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>A volume on two nodes in the cluster's state.</summary>
public sealed class SharingCommandTests
{
    private readonly ClusterWorld _world = ClusterWorld.WithVolume(nodes: 4);

    public SharingCommandTests() => _world.Done(new AttachVolume("v", 1, 11, 0, 0) { Nbd = "/a" });

    private VolumeRecord Volume => _world.State.Volume("v")!;

    [Fact]
    public void AVolumeIsNotSharedWithItsOwnHost()
    {
        _world.Done(new UnshareVolume("v", 2));
        _world.Not(CommandStatus.Refused, "qublk volume detach v", new UnshareVolume("v", 1));
        _world.Done(Share(1));
        Assert.Null(Volume.Sharing);
    }

    [Fact]
    public void OnlyAnAttachedVolumeIsSharedAndWithOneNode()
    {
        _world.Not(CommandStatus.NotFound, "no node 9", Share(9));
        _world.Not(CommandStatus.Invalid, "out of range", Share(4) with { Standby = null! });
        _world.Done(Share(4));
        _world.Done(Share(4) with { NowMs = 99 });
        Assert.Equal(5, Volume.Sharing!.SinceMs);
        _world.Not(CommandStatus.Refused, "qublk volume unshare v d", Share(3));
        _world.Not(CommandStatus.Refused, "has it attached",
            new ChangeNode(4, _world.State.Node(4)!.Version) { Standing = NodeStanding.Removed });
        _world.Done(new DetachVolume("v", Volume.Attachment!.Epoch));
        Assert.Null(Volume.Sharing);
        _world.Not(CommandStatus.Refused, "not attached", Share(4));
    }

    [Fact]
    public void TheTurnPassesOnceAndOnlyIfItIsWanted()
    {
        _world.Done(Share(2));
        var pass = new PassTurn("v", Volume.Attachment!.Epoch);
        _world.Not(CommandStatus.Conflict, "has changed", pass);
        _world.Not(CommandStatus.Conflict, "not the destination node", new WantTurn("v", 3, 33));
        _world.Done(new WantTurn("v", 2, 23));
        _world.Done(pass);
        Assert.Equal(
            new AttachmentRecord { Node = 2, Nonce = 23, Epoch = 17, Nbd = "/b", SharedUpTo = 16 },
            Volume.Attachment);
        Assert.Equal((32ul, "/a"), (Volume.Epoch, Volume.Sharing!.Standby.Nbd));
        _world.Done(new WantTurn("v", 1, 11));
        _world.Not(CommandStatus.Conflict, "has changed", pass);
    }

    [Theory]
    [InlineData(1u, 2u, 17ul)]
    [InlineData(2u, 1u, 1ul)]
    public void EitherNodeLeaves(uint leaving, uint keeper, ulong epoch)
    {
        _world.Done(Share(2));
        _world.Done(new UnshareVolume("v", leaving));
        _world.Done(new UnshareVolume("v", leaving));
        Assert.Null(Volume.Sharing);
        Assert.Equal((keeper, epoch), (Volume.Attachment!.Node, Volume.Attachment.Epoch));
    }

    [Theory]
    [InlineData(1u, true, 0ul)]
    [InlineData(2u, false, 16ul)]
    [InlineData(3u, false, null)]
    public void OnlyThePartnersTrustEachOthersWrites(uint node, bool staysShared, ulong? sharedUpTo)
    {
        _world.Done(Share(2));
        _world.Done(new AttachVolume("v", node, 77, Volume.Epoch, 0) { TakesOver = true });
        Assert.Equal((staysShared, sharedUpTo), (Volume.Sharing is not null, Volume.Attachment!.SharedUpTo));
    }

    [Fact]
    public void WithManualFailoverOnlyAStandbyThatWaitsTakesOver()
    {
        _world.Done(Share(2));
        var failover = new AttachVolume("v", 2, 22, Volume.Epoch, 0) { TakesOver = true, Reason = "silent" };
        _world.Not(CommandStatus.Refused, "manual", failover);
        _world.Done(new WantTurn("v", 2, 22));
        _world.Not(CommandStatus.Refused, "manual", failover with { Node = 3 });
        _world.Done(failover);
        Assert.Null(Volume.Sharing);
    }

    private static ShareVolume Share(uint node) =>
        new("v", new AttachmentRecord { Node = node, Nonce = 22, Epoch = 0, Nbd = "/b" }, 5);
}
