using Ublk.Replication.Runtime;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Peers;

/// <summary>Volumes over sockets, whose connections last.</summary>
[Trait("Kind", "Integration")]
public sealed class ClusterVolumeTests
{
    [Theory]
    [InlineData(true, 2, false)]
    [InlineData(true, 2, true)]
    [InlineData(true, 1, false)]
    [InlineData(false, 3, true)]
    public void WritesReachAllReplicas(bool hasLocal, int peers, bool hasTls)
    {
        using var world = new PeerVolume(
            [.. Enumerable.Range(0, peers).Select(_ => new LoopbackNet())], hasLocal, hasTls);
        world.Attach();
        Work(world, 2000);
        world.UntilInSync();
        world.CheckAll();
        world.Stop();
        world.AssertIdentical();
    }

    [Fact]
    public void ReplicasClearTheirIntentsAndThenRest()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()], hasLocal: false);
        world.Attach();
        Work(world, 100);
        ServedReplica replica = world.Nodes[0].Served;
        Assert.True(replica.IsAwake);
        world.Until(() => !replica.IsAwake);
        Assert.Equal(0, replica.Replica.Driver!.Machine.State.Intents.Count);
        world.CheckAll();
        world.Stop();
    }

    // Its session continues when a piece returns its block, and must not enter the replica just then.
    [Fact]
    public void AResyncWaitsForMemory()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]) { IncomingBytes = 1 << 20 };
        world.Attach();
        world.Nodes[2].Stop();
        Work(world, 3000);
        world.Nodes[2].Restart();
        world.UntilInSync();
        world.Stop();
        world.AssertIdentical();
    }

    [Fact]
    public void AReattachedVolumeHasAllItsData()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        for (int round = 0; round < 5; round++)
        {
            world.Attach();
            world.CheckAll();
            Work(world, 300);
            world.Run(world.Volume.StopAsync());
            Assert.Equal(world.Pool.CapacityBytes, world.Pool.FreeBytes);
        }

        world.Attach();
        world.UntilInSync();
        world.CheckAll();
        world.Stop();
        world.AssertIdentical();
    }

    // A caller that has cached data from an earlier epoch checks this before it continues.
    [Fact]
    public void AVolumeKnowsWhetherItWasWrittenSinceAnEpoch()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        world.Attach();
        Epoch first = world.Volume.Epoch;
        Work(world, 100);
        for (int round = 0; round < 3; round++)
        {
            world.Run(world.Volume.StopAsync());
            world.Attach();
            Assert.False(world.Volume.WasWrittenSince(first), $"after {round} attachments without a write");
        }

        Epoch last = world.Volume.Epoch;
        Work(world, 1);
        world.Run(world.Volume.StopAsync());
        world.Attach();
        Assert.True(world.Volume.WasWrittenSince(first));
        Assert.False(world.Volume.WasWrittenSince(last));
        world.Run(world.Volume.StopAsync());
        world.Attach();
        Assert.True(world.Volume.WasWrittenSince(first));
        Assert.False(world.Volume.WasWrittenSince(last));
    }

    // A node that is stopped is gone for the writer at once; the rest goes on.
    [Fact]
    public void ANodeMayGo()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        world.Attach();
        world.UntilInSync();
        Work(world, 300);
        world.Nodes[2].Stop();
        world.Until(() => world.Volume.Status()[2].Stage == ReplicaStage.Closed);
        Work(world, 300);
        world.CheckAll();

        // First the node's last message, then that it does not answer.
        world.Until(() => world.Volume.Status()[2].Problem!.Contains("onnect", StringComparison.Ordinal));
    }

    [Fact]
    public void TheReplicaOfAnAttachedVolumeIsNotTakenAway()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        world.Attach();
        Assert.Throws<InvalidOperationException>(world.Nodes[0].RemoveReplica);
        Work(world, 100);
        world.Run(world.Volume.StopAsync());
        world.Nodes[0].RemoveReplica();
    }

    // Otherwise the stop would wait hours for absent replicas, and hold up other volumes.
    [Fact]
    public void AStopLeavesBlockedRequestsToTheNextProcess()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()])
        {
            StopLimit = TimeSpan.FromHours(5),
        };
        world.Attach();
        Work(world, 100);
        world.Settle();
        world.Nodes[1].Stop();
        world.Nodes[2].Stop();

        // Not a flush, which needs no replica if the writer has already flushed everything by itself.
        var answer = new Answer();
        world.Volume.Submit(
            new BlockRequest(
                BlockOperation.WriteZeroes, BlockRequestFlags.None, 0, PeerVolume.BlockBytes, default, 0),
            answer);
        world.Run(world.Volume.StopAsync(isLeft: true));
        Assert.Equal(BlockStatus.Gone, answer.Status);
    }

    [Fact]
    public void AWriterRetriesUntilItGetsAnEpoch()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]) { EpochsRefused = 3 };
        world.Attach(mustServe: false);
        world.Until(() => world.Volume.Problem == "no metadata");
        world.Until(() => world.Volume.Served.IsCompleted);
        Assert.Null(world.Volume.Problem);
        Work(world, 50);
    }

    // What the operator reads names the node and what is wrong with it.
    [Fact]
    public void ANodeWhoseCertificateIsRevokedIsNoPeer()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()], hasTls: true);
        world.Authority!.Revoke(world.Nodes[2].Certificate!);
        world.Attach();
        Work(world, 100);
        // The first attempt may be in progress.
        world.Until(() => world.Volume.Status()[2].Problem is not null);
        VolumePlaceStatus status = world.Volume.Status()[2];
        Assert.Equal(ReplicaStage.Closed, status.Stage);
        Assert.Contains("revoked", status.Problem!, StringComparison.Ordinal);
        Assert.Equal(ReplicaStage.InSync, world.Volume.Status()[1].Stage);
    }

    [Fact]
    public void ADetachDoesNotDelayTheNextAttach()
    {
        using var world = new PeerVolume([new LoopbackNet(), new LoopbackNet()]);
        world.Attach();
        world.UntilInSync();
        long before = world.Nodes[0].Served.Replica.NextAttemptAt;
        world.Run(world.Volume.StopAsync());
        Assert.Equal(before, world.Nodes[0].Served.Replica.NextAttemptAt);
    }

    internal static void Work(PeerVolume world, int writes)
    {
        long end = world.Completed + writes;
        while (world.Completed < end)
        {
            while (world.OpenCount < 16 && world.TryWrite())
            {
            }

            if (world.Random.Next(50) == 0)
            {
                world.Flush();
            }

            _ = world.Loop.DrainOrWait(TimeSpan.FromMilliseconds(20));
        }

        world.Settle();
    }

    private sealed class Answer : IBlockCompletion
    {
        public BlockStatus? Status { get; private set; }

        public void OnBlockCompleted(ulong token, BlockStatus status) => Status = status;
    }
}
