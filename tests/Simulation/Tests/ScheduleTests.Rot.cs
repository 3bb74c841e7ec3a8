using Ublk.Replication.Primary;
using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Checksums across restarts, and the reads and repairs that rest on them: rules 34 to 38.</content>
public sealed partial class ScheduleTests
{
    private static IEnumerable<Schedule> ChecksumSchedules() =>
    [
        new("rule 34", ChecksumsOutliveTheProcess) { World = s_staysHot },
        new("rule 34", ChecksumsAreSyncedBeforeTheyCount),
        new("rule 34", AnOrderlyRebootSpreadsNoRot) { World = s_staysHot },
        new("rule 34", ACrashSpreadsNoRot) { World = s_staysHot },
        new("rule 35", AStaleChecksumUndoesNoWrite) { World = s_staysHot },
        new("rule 35", ACloseKeepsChecksumsInDoubt) { World = s_staysHot },
        new("rule 35", AMajorityGivesOldDataItsChecksums)
        {
            World = s_usual with { UpgradesAtNs = long.MaxValue },
        },
        new("rule 35", ATieStaysUnknown) { World = s_two with { UpgradesAtNs = long.MaxValue } },
        new("rule 36", APowerCutSpreadsNoRot) { World = s_staysHot },
        new("rule 36", TheLeaderAfterAnOutageSpreadsNoRot) { World = s_staysHot },
        new("rule 36", ARottenChecksumDestroysNothing),
        new("rule 36", ALaggingRescuerUndoesNoWrite) { World = s_usual with { BlockBytes = 512 } },
        new("rule 37", ALostWriteIsNotReadWithoutACopy) { World = s_usual with { ReadsWithoutCopy = true } },
        new("rule 38", RotIsRepairedWhenItIsRead),
    ];

    // The process dies with bytes on its disk whose checksum is in its cache only.
    private static void ChecksumsOutliveTheProcess(ClusterHistory history)
    {
        WriteAndRest(history);
        history.WriteDone(One);
        history.Pass(50);
        history.Kill(1);
        history.Restart(1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(1));
        history.Scrub();
        history.ReadDone(One);
    }

    // What is not hot any more is on stable media with its checksum, however slow that file is.
    private static void ChecksumsAreSyncedBeforeTheyCount(ClusterHistory history)
    {
        history[1].Checksums.SyncLatency = World.LatencyModel.Disk with { UsualNs = 5_000_000_000 };
        WriteAndRest(history);
        history.LosePower(1);
        history[1].Checksums.SyncLatency = World.LatencyModel.Disk;
        history.Restart(1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(1));
        history.Scrub();
        history.ReadDone(One);
    }

    // The write makes the region hot, and with it the corrupt block. 0 is the source of the reconcile.
    private static void AnOrderlyRebootSpreadsNoRot(ClusterHistory history)
    {
        RotBesideAWrite(history);
        history.ShutDown(0);
        ReadAfterRestart(history);
        history.ReadSucceeds(One + 100);
    }

    // Only 0 has the last write to the region, which no sync has covered. So it is the only possible source.
    private static void ACrashSpreadsNoRot(ClusterHistory history)
    {
        RotBesideAWrite(history);
        history.CutOff(0);
        history.Write(One + 101);
        history.Pass(50);
        history.Kill(0);
        history.Heal(0);
        ReadAfterRestart(history);
    }

    // 0 and 1 have a flushed write without its checksum, and it rots on 1. The older bytes of 2 pass theirs.
    private static void AStaleChecksumUndoesNoWrite(ClusterHistory history)
    {
        FlushWithoutChecksums(history);
        history.TurnBit(1, One);
        Array.ForEach([0, 1, 2], history.Restart);
        history.Serve(0);
        history.ReadSucceeds(One);
    }

    private static void ACloseKeepsChecksumsInDoubt(ClusterHistory history)
    {
        FlushWithoutChecksums(history);
        history.Restart(0);
        history.Pass(100);
        history.ShutDown(0);
        Array.ForEach([0, 1, 2], history.Restart);
        history.Serve(0);
        history.ReadSucceeds(One);
    }

    private static void AMajorityGivesOldDataItsChecksums(ClusterHistory history)
    {
        RotBeforeTheUpgrade(history);
        history.Scrub();
        ClusterHistory.Expect(!history[0].Image.Decayed.Any(), "the majority has repaired the block");
        history.Rest();
        history.TurnBit(0, One);
        history.ReadSucceeds(One);
    }

    private static void ATieStaysUnknown(ClusterHistory history)
    {
        RotBeforeTheUpgrade(history);
        history.Scrub();
        ClusterHistory.Expect(
            history.Writer.Differences is [{ Outcome: ScrubOutcome.NoMajority }], "the tie is reported");
        ClusterHistory.Expect(!history[0].MayRot(One * 4096L, 1), "no checksum vouches for the block");
        history.WriteDone(One);
    }

    private static void APowerCutSpreadsNoRot(ClusterHistory history)
    {
        RotBeforeAnOutage(history);
        history.Restart(1);
        ReadAfterRestart(history);
        history.Restart(2);
    }

    // The leader's block is replaced after its start. A second outage must not bring the rot back.
    private static void TheLeaderAfterAnOutageSpreadsNoRot(ClusterHistory history)
    {
        RotBeforeAnOutage(history);
        Array.ForEach([0, 1, 2], history.Restart);
        (history.RegionsBeforeServing, history.RegionsAfterOutage) = (0, 0);
        history.Serve(0);
        ClusterHistory.Expect(history[0].Image.Decayed.Any(), "it is served before the comparison");
        history.SlowSync(0, 200);
        history.ReadSucceeds(One);
        ClusterHistory.Expect(history[0].Image.IsSettled(One * 4096L), "the leader's new block is durable");
    }

    private static void ALostWriteIsNotReadWithoutACopy(ClusterHistory history)
    {
        WriteAndRest(history);
        history.ReadSucceeds(One);
        ClusterHistory.Expect(history.ZeroCopyReads == 0, "the first read is verified");
        history.ReadSucceeds(One);
        ClusterHistory.Expect(history.ZeroCopyReads == 1, "the second one is not");
        history.DropNextWrite(0);
        history.WriteDone(One);
        history.ReadSucceeds(One);
    }

    private static void RotIsRepairedWhenItIsRead(ClusterHistory history)
    {
        WriteAndRest(history);
        history.TurnBit(0, One);
        history.ReadSucceeds(One);
        history.Pass(1500);
        ClusterHistory.Expect(history.Writer.Repairs.Count == 1, "the repair is reported");
        ClusterHistory.Expect(!history[0].Image.Decayed.Any(), "the block is repaired");
    }

    private static void WriteAndRest(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.Rest();
    }

    // The block is intact on 0 and 1, and 2 lacks it. 0 is the source of its copy.
    private static void ARottenChecksumDestroysNothing(ClusterHistory history)
    {
        history.Serve(0);
        history.LeaveOut(2);
        history.WriteDone(One);
        history.Rest();
        history.ShutDown(0);
        history.TurnChecksumBit(0, One);
        history.Heal(2);
        history.Restart(0);
        history.Serve(0);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Serve(2);
        history.ReadSucceeds(One);
    }

    // 0 is the source for 2, and has the last write in a corrupt block. On 1 it waits for its intent.
    private static void ALaggingRescuerUndoesNoWrite(ClusterHistory history)
    {
        const int Sector = 8 * One;
        history.Serve(0);
        history.LeaveOut(2);
        history.WriteDone(Sector + 1);
        history.Rest();
        history.Serve(0);
        history.TurnBit(0, Sector + 1);
        history.SlowRing(1, 300);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Connected.Has(2));
        history.Write(Sector);
        history.Done();
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Serve(2);
        history.ReadSucceeds(Sector);
    }

    private static void RotBesideAWrite(ClusterHistory history)
    {
        WriteAndRest(history);
        history.TurnBit(0, One);
        history.WriteDone(One + 100);
    }

    private static void RotBeforeAnOutage(ClusterHistory history)
    {
        RotBesideAWrite(history);
        history.Pass(1500);
        history.WriteDone(One + 101);
        Array.ForEach([0, 1, 2], history.LosePower);
    }

    private static void RotBeforeTheUpgrade(ClusterHistory history)
    {
        WriteAndRest(history);
        history.TurnBit(0, One);
        ClusterHistory.Expect(!history[0].Machine!.Checksums.IsKept, "it has no checksums yet");
        history.Upgrade();
    }

    private static void FlushWithoutChecksums(ClusterHistory history)
    {
        WriteAndRest(history);
        history.LeaveOut(2);
        history.WriteDone(One);
        history.FlushDone();
        Array.ForEach([0, 1, 2], history.LosePower);
        history.Heal(2);
    }

    private static void ReadAfterRestart(ClusterHistory history)
    {
        history.Restart(0);
        ClusterHistory.Expect(history[0].Image.Decayed.Any(), "the block is still corrupt");
        history.Serve(0);
        history.ReadSucceeds(One);
        history.Serve(1);
        history.ReadSucceeds(One);
    }
}
