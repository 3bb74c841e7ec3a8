using Ublk.Replication.State;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Peers;

/// <summary>
/// Payloads that one peer passes on to the other. A loopback is never full, so these tests start the relay
/// themselves; those of the cluster let a real link do it.
/// </summary>
[Trait("Kind", "Integration")]
public sealed class RelayedWriteTests
{
    private const int Via = 1, Target = 2;

    [Theory]
    [InlineData(false, 16 << 20)]
    [InlineData(true, 16 << 20)]
    [InlineData(true, 2 << 20)] // Most payloads are dropped on their way.
    public void TheTargetGetsEveryWrite(bool hasTls, int incomingBytes)
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()], hasTls: hasTls);
        world.IncomingBytes = incomingBytes;
        foreach (PeerNode node in world.Nodes.Skip(1))
        {
            node.Stop();
            node.Restart();
        }

        Attach(world);
        RelayUntil(world, () => world.Volume.Relay.SavedBytes > 32 << 20);
        Assert.Equal(0, world.Volume.DeparturesFor(LeaveReason.Disconnected));
        world.Settle();
        world.UntilInSync();
        RelayUntil(world, () => true);
        world.Stop(); // With writes on their way.
        world.AssertIdentical();
    }

    [Theory]
    [InlineData(Via)]
    [InlineData(Target)]
    public void APeerStops(int place)
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()], hasTls: true);
        Attach(world);
        for (int round = 0; round < 3; round++)
        {
            long saved = world.Volume.Relay.SavedBytes;
            RelayUntil(world, () => world.Volume.Relay.SavedBytes > saved + (4 << 20));
            world.Nodes[place].Stop();
            world.Settle();
            world.Nodes[place].Restart();
            world.UntilInSync();
        }

        world.CheckAll();
        world.Stop();
        world.AssertIdentical();
    }

    [Fact]
    public void TheWriterSendsWhatThePeerCannotPassOn()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        Attach(world);
        world.Nodes[Via].Reaches.Clear();
        RelayUntil(world, () => world.Completed > 100);
        world.Until(() => !world.Volume.Relay.IsOn);
        Assert.Equal(0, world.Volume.Relay.SavedBytes);
        world.Stop();
        world.AssertIdentical();
    }

    private static void Attach(PeerVolume world)
    {
        world.Nodes[Via].Reaches.Add(world.Nodes[Target]);
        world.Attach();
        world.UntilInSync();
    }

    private static void RelayUntil(PeerVolume world, Func<bool> isDone) => world.Until(() =>
    {
        if (!world.Volume.Relay.IsOn)
        {
            world.Volume.Relay.Start(Via, Target, bytesPerSecond: 16 << 20, world.Loop.NowNs);
        }

        while (world.OpenCount < 8 && world.TryWrite(maxBlocks: world.Random.Next(2) == 0 ? 16 : 256))
        {
            if (world.Random.Next(20) == 0)
            {
                world.Flush();
            }
        }

        return isDone();
    });
}
