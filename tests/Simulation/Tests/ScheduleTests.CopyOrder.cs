using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Many regions are missing: in which order they are copied, and at what cost.</content>
public sealed partial class ScheduleTests
{
    // 2 misses every region, and all but the last were written a moment before 0 dies. A write to the last
    // one is answered while most of the others, which the next flush needs, are still missing.
    private static void CopiesForAWritePrecedeThoseForAFlush(ClusterHistory history)
    {
        history.CopyIntervalMs = 2000;
        history.Serve(1);
        history.LeaveOut(2);
        WriteInRegions(history, LargeRegions, blocks: 1);
        history.FlushDone();
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Lagging.Has(2));
        history.SlowSync(0, 20_000);
        WriteInRegions(history, LargeRegions - 1, blocks: 1);
        history.SlowDisk(2, 50);
        history.Kill(0);
        history.Until(() => history.Volume!.Replicas.Counting.Count == 1);
        history.WriteDone((LargeRegions - 1) * RegionBlocks);
        int missing = history[2].Machine!.State.Missing.Count;
        ClusterHistory.Expect(missing > LargeRegions / 2, $"most regions are still missing, not {missing}");
        history.SlowSync(0, 1);
        history.FlushDone();
    }

    // While 2 is away, a third of the regions are rewritten, and of the others the first and the last block.
    private static void RewrittenRegionsAreNotCompared(ClusterHistory history)
    {
        const int Rewritten = LargeRegions / 3, QuestionsOfAComparedRegion = 3;
        history.Serve(0);
        history.LeaveOut(2);
        WriteInRegions(history, Rewritten, RegionBlocks);
        for (int region = Rewritten; region < LargeRegions; region++)
        {
            history.WriteDone(region * RegionBlocks);
            history.WriteDone((region + 1) * RegionBlocks - 1);
        }

        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        int uncompared = QuestionsOfAComparedRegion * LargeRegions - history.Writer.DigestsAsked;
        ClusterHistory.Expect(
            uncompared is >= Rewritten / 2 and <= LargeRegions / 2,
            $"about the {Rewritten} rewritten regions are pushed without a comparison, not {uncompared}");
    }

    // 2 applies a write that has no quorum yet, loses it with its power, and is sent it again. Its region
    // must not be pushed without a comparison, which waits for that write.
    private static void AResentWriteCountsAsInFlight(ClusterHistory history)
    {
        history.Serve(0);
        history.SlowDisk(1, 3000);
        history.Write(One);
        history.Pass(20);
        history.LosePower(2);
        history.Reset(0, 2);
        history.SlowDisk(2, 50);
        history.Restart(2);
        history.Until(() => history.Volume!.Replicas.Lagging.Has(2));
        history.Pass(30);
        ClusterHistory.Expect(history.Writer.CopiesPushed == 0, "nothing is pushed beside that write");
        history.SlowDisk(1, 1);
        history.Done();
    }

    // 2 is voided, and its session is reset with a write in flight. It reports that write just before it
    // rejoins, and applies it again: the writer considers the region idle, and pushes all of it.
    private static void APieceWaitsForWhatIsAppliedAgain(ClusterHistory history)
    {
        history.CopyIntervalMs = 1000;
        history.Serve(0);
        WriteInRegions(history, regions: 2, blocks: 1);
        history.Pass(20);
        history.LosePower(2);
        history.Reset(0, 2);
        history.Restart(2);
        history.Until(() => history.Volume!.Replicas.Lagging.Has(2));
        history.Until(() => history[2].Machine!.State.Missing.Count == 1);
        history.SlowDisk(1, 3000);
        history.SlowDisk(2, 550);
        history.Write(10);
        history.Pass(20);
        history.SlowDisk(2, 2000);
        history.SlowSync(2, 600);
        history.SlowWay(0, 2, 20);
        history.Reset(0, 2);
        history.Pass(800);
        history.SlowSync(2, 1);
        history.Until(() => history.Volume!.Replicas.Lagging.Has(2));
        history.Pass(20);
        history.SlowDisk(2, 1);
        history.Pass(2000);
        history.SlowDisk(1, 1);
    }

    // The session to the source is reset while the slow disk of 2 writes the pieces of a region. A new copy
    // that met them would fail halfway, and leave pieces for the next one to meet. Second-loss seed 6391458.
    private static void ACopyWaitsForThePiecesOfAFailedOne(ClusterHistory history)
    {
        history.Serve(3);
        history.Kill(2);
        WriteInRegions(history, regions: 1, blocks: RegionBlocks);
        history[2].Image.Latency = new LatencyModel(LatencyModel.Millisecond, 400 * LatencyModel.Millisecond);
        history.Restart(2);
        history.Until(() => history.Writer.CopiesPushed > 0);
        history.Pass(20);
        int pieces = history.Writer.CopiesPushed;
        history.Reset(3, 0);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        int pushed = history.Writer.CopiesPushed;
        ClusterHistory.Expect(pushed <= 2 * pieces, $"at most twice {pieces} pieces, not {pushed}");
        history.SlowDisk(2, 1);
    }

    private static void WriteInRegions(ClusterHistory history, int regions, int blocks)
    {
        for (int region = 0; region < regions; region++)
        {
            history.Write(region * RegionBlocks, blocks);
            history.Done();
        }
    }
}
