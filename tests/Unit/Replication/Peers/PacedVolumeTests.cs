using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Peers;

/// <summary>Commits and paced writes over sockets, with real images.</summary>
[Trait("Kind", "Integration")]
public sealed class PacedVolumeTests
{
    private const int MostBlocks = 256;

    [Fact]
    public void WritesThatAnotherNodeAsksToYieldArriveInPieces()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()], hasTls: true);
        world.Attach();
        world.UntilInSync();
        Contention busy = world.Nodes[1].Contention;
        ulong before = world.Volume.LastSequence;
        WriteWhileDelaying(world, busy, 100);
        Assert.InRange(world.Volume.LastSequence - before, 2 * (ulong)world.Completed, ulong.MaxValue);

        // The window keeps pieces for the absent replica, and a stop meets writes that are held back.
        world.Nodes[2].Stop();
        WriteWhileDelaying(world, busy, 10);
        world.Nodes[2].Restart();
        world.UntilInSync();
        WriteWhileDelaying(world, busy, 10);
        world.Stop();
        Assert.Equal(0, world.OpenCount);
        Assert.False(busy.HadBulkSince(busy.Mark));
        world.AssertIdentical();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void ACommitIsAnsweredBeforeItIsRecorded(bool hadLearner)
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        world.Attach();
        world.UntilInSync();
        if (hadLearner)
        {
            world.Run(world.Volume.AddAsync(3, world.AddNode(new LoopbackNet()).Place));
            world.Until(() => world.Volume.Status().Count(one => one.Stage == ReplicaStage.InSync) == 4);
            world.Run(world.Volume.RemoveAsync(3));
        }

        VolumeMachine machine = world.Volume.Primary.Volume!;
        world.Until(() =>
        {
            Assert.True(world.TryWrite(maxBlocks: 2));
            world.Settle();
            world.Flush();
            world.Settle();
            return machine.Replicas.Committed < machine.Acknowledged;
        });
        world.Until(() => machine.Replicas.Committed == machine.Acknowledged);
        world.Stop();
        world.AssertIdentical(world.Nodes[0], world.Nodes[1], world.Nodes[2]);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void AResyncWaitsForItsTurnUnlessItsHostWrites(bool doesHostWrite)
    {
        const int Others = 10_000;
        const long RestNs = 300_000_000;
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        world.Attach();
        world.UntilInSync();
        Assert.True(world.TryWrite(MostBlocks));
        world.Flush();
        world.Settle();
        long since = world.Loop.NowNs;
        world.Until(() => world.Loop.NowNs > since + RestNs);

        // A neighbour uses the new disk throughout, and other copies have taken all turns.
        PeerNode added = world.AddNode(new LoopbackNet());
        added.Contention.OnHostRequest(since + 3600 * Contention.InUseNs);
        added.Contention.EndCopies(-Others);
        world.Run(world.Volume.AddAsync(3, added.Place));
        world.Until(IsHeld);
        if (doesHostWrite)
        {
            Assert.True(world.TryWrite());
            world.Until(() => !IsHeld());
            Assert.InRange(world.Loop.NowNs - since, 0, CopyQueue<int>.MaxWaitNs);
        }

        added.Contention.EndCopies(Others);
        world.Until(() => world.Volume.Status().Count(one => one.Stage == ReplicaStage.InSync) == 4);
        world.Stop();
        world.AssertIdentical();

        bool IsHeld() => added.Served.Replica.Driver is { HoldsCopies: true };
    }

    private static void WriteWhileDelaying(PeerVolume world, Contention node, int writes)
    {
        const long LostNs = 100_000;
        long end = world.Completed + writes;
        while (world.Completed < end)
        {
            while (world.OpenCount < 4 && world.TryWrite(MostBlocks))
            {
            }

            // As if a commit on that node ended late with each round, unless it has the node to itself.
            if (node.HadBulkSince(node.Mark))
            {
                node.OnDelayed(LostNs, world.Loop.NowNs);
            }

            _ = world.Loop.DrainOrWait(TimeSpan.FromMilliseconds(20));
        }
    }
}
