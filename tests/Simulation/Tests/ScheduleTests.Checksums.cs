using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Blocks that are corrupt on the source of a copy: section 7.</content>
public sealed partial class ScheduleTests
{
    // 2 misses a region in which its source, 0, has lost a block. 1 has the block, and is lost afterwards.
    private static void ACorruptSourceIsNotCopied(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.Rest();
        history.LeaveOut(2);
        history.WriteDone(One + 1);
        history.Rest();
        history.TurnBit(0, One);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.ReadSucceeds(One);
        history.Kill(1);
        history.Kill(0);
        history.Restart(1);
        history.Serve(2);
        history.ReadSucceeds(One);
        history.Restart(0);
    }

    // The last write is on 0 alone, and rots there. What 1 has is older: it must not come back.
    private static void ABlockWithNoIntactCopyFailsReads(ClusterHistory history)
    {
        WriteToZeroAlone(history, away: 1);
        history.TurnBit(0, One);
        history.Heal(1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(1));
        history.ReadFails(One);
        history.Serve(1);
        history.ReadFails(One);
        history.WriteDone(One);
        history.ReadDone(One);
    }

    // The same, but the process of 1 dies after a further write to the region, and forgets the checksum.
    private static void ALostBlockStaysLostAfterARestart(ClusterHistory history)
    {
        WriteToZeroAlone(history, away: 1);
        history.TurnBit(0, One);
        history.Heal(1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(1));
        history.WriteDone(One + 1);
        history.FlushDone();
        history.LosePower(1);
        history.Restart(1);
        history.Serve(1);
        history.ReadFails(One);
        history.WriteDone(One);
    }

    // The same, but 2 has the write: when it returns, the block is restored.
    private static void AReturningReplicaRestoresALostBlock(ClusterHistory history)
    {
        WriteToZeroAlone(history, away: 1);
        history.LeaveOut(2);
        history.TurnBit(0, One);
        history.Heal(1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(1));
        history.ReadFails(One);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.ReadSucceeds(One);
        history.Scrub();
        history.Kill(2);
        history.ReadSucceeds(One);
        history.Restart(2);
    }

    // A write failed on 1, but its reads show the data. Its source, 0, has lost the blocks, and 1 has them
    // intact in memory: they are rewritten on 1 anyway. Seed 200025397.
    private static void CachedBlocksOfAFailedReplicaAreRewritten(ClusterHistory history)
    {
        const int Blocks = 8;
        history.Serve(0);
        history.Write(One, Blocks);
        history.Done();
        history.Rest();
        history.FailWrites(1);
        history.Write(One, Blocks);
        history.Done();
        history.Kill(1);
        history.Mend(1);
        history.Rest();
        for (int i = 0; i < Blocks; i++)
        {
            history.TurnBit(0, One + i);
        }

        history.Restart(1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(1));
        history.Rest();
        ReadWhatTheDiskHas(history, Blocks);
    }

    // 0 has lost a block. 1, which is brought up to date from there, has it, but cannot read it at once.
    private static void ATransientReadErrorLosesNoBlock(ClusterHistory history)
    {
        history.Serve(0);
        history.LeaveOut(2);
        history.WriteDone(One);
        history.Rest();
        history.FailWrites(1);
        history.Write(One + 1);
        history.Until(() => history[1].Machine!.State.Missing.Count > 0);
        history.Kill(1);
        history.Mend(1);
        history.FailReads(1, count: 3);
        history.TurnBit(0, One);
        history.Restart(1);
        history.Done();
        history.ReadSucceeds(One);
    }

    // Only 0 has a write, without a quorum, and it rots there. A joining replica must get it from the writer.
    private static void ACorruptPendingWriteIsResentByTheWriter(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.LosePower(1);
        history.CutBetween(0, 2);
        history.Write(One);
        history.Pass(50);
        history.TurnBit(0, One);
        history.Restart(1);
        history.Done();
        history.ReadSucceeds(One);
        history.Heal(2);
    }

    private static void WriteToZeroAlone(ClusterHistory history, int away)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.Rest();
        history.LeaveOut(away);
        history.WriteDone(One);
        history.Rest();
    }
}
