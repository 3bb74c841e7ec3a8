using Ublk.Replication.Replica;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.Snapshots;
using Ublk.Tests.Simulation.World;
using static Ublk.Tests.Simulation.Cluster.ClusterHistory;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Snapshots: section 11. Every cut that is still open at the end is read and judged.</content>
public sealed partial class ScheduleTests
{
    private static Schedule[] SnapshotSchedules() =>
    [
        .. new Schedule[]
        {
            new("section 11", ACutIsWhereItWasAskedFor),
            new("section 11", ACutCoversWhatAKilledReplicaBegan),
            new("section 11", ACutIsConfirmedOnlyWhenDurable),
            new("section 11", APromiseEndsACut),
            new("section 11", ACutReplicaIsNeeded) { World = s_two },
            new("section 11", AWriterWithoutALeaseNamesNoPosition),
            new("section 11", AMarkSurvivesAWriterChange),
            new("section 11", AMarkSurvivesAReplacement),
            new("rule 32", AResyncPassesItsChangesOn),
            new("section 11", AMissedEpochHidesNoLoss),
            new("section 11", AResyncGoesThroughTheOverlay),
            new("section 11", AReconcileGoesThroughTheOverlay),
            new("section 11", ADiscardIsSavedFirst),
            new("section 11", ADiscardOfAHoleReadsNothing),
            new("section 11", AReaderMeetsAWrite),
            new("section 11", AFullOverlayStopsNoWrite) { World = s_two },
            new("section 11", AStalledOverlayStopsNoWrite) { World = s_two },
            new("section 11", ACorruptBlockIsNotGivenOut),
            new("section 11", AFailedReplicaGivesNothingOut),
            new("section 11", AGroupIsHeldTogether),
            new("section 11", ACutOutlastsAChangeOfMembersAndSize) { World = s_spareHost },
            new("section 11", AGhostVersionHidesNoWrite),
        }.Select(schedule => schedule with { World = schedule.World with { Kind = HistoryKind.Snapshots } }),
    ];

    private static void ServeWritten(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.WriteDone(Two);
        history.FlushDone();
        _ = history.Position();
    }

    // The write before the cut waits for its intents; the one after it has them, and would be first.
    private static void ACutIsWhereItWasAskedFor(ClusterHistory history)
    {
        ServeWritten(history);
        history.SlowRing(2, 100);
        history.WriteDone(Three);
        SimulatedCut cut = history.BeginCut(2);
        history.WriteDone(One);
        Expect(cut.Cut.Stage == CutStage.Draining, "the host does not wait for a spare replica's cut");
        history.Until(() => history.IsConfirmed(cut));
    }

    // The new process knows the write only by its intent and its version.
    private static void ACutCoversWhatAKilledReplicaBegan(ClusterHistory history)
    {
        ServeWritten(history);
        history.Pass(20);
        StreamPoint asked = history.Position();
        history.SlowDisk(2, 30);
        history.WriteDone(One);
        history.Pass(5);
        history.Kill(2);
        history.Restart(2);
        history.Until(() => history.Volume!.Replicas.InStream.Has(2));
        SimulatedCut cut = history.BeginCut(2, asked);
        Expect(cut.Cut.Point.Sequence > asked.Sequence, "the cut comes after the write");
    }

    private static void ACutIsConfirmedOnlyWhenDurable(ClusterHistory history)
    {
        ServeWritten(history);
        Array.ForEach([0, 1, 2], place => history.SlowSync(place, 500));
        history.WriteDone(One);
        SimulatedCut cut = history.BeginCut(2);
        history.Pass(100);
        Expect(cut.IsOpen && !history.IsConfirmed(cut), "the cut waits for W syncs");
        Array.ForEach([0, 1, 2], history.LosePower);
    }

    private static void APromiseEndsACut(ClusterHistory history)
    {
        ServeWritten(history);
        history.SlowDisk(2, 1000);
        history.WriteDone(One);
        SimulatedCut cut = history.BeginCut(2);
        history.Attach(1);
        history.Pass(100);
        Expect(cut.IsOver, "the cut has ended");
        history.SlowDisk(2, 1);
    }

    private static void ACutReplicaIsNeeded(ClusterHistory history)
    {
        ServeWritten(history);
        history.SlowDisk(1, 20);
        history.Write(One);
        SimulatedCut cut = history.BeginCut(1);
        long begun = history.NowMs;
        history.WriteDone(Two);
        Expect(history.NowMs - begun < 200, "the host waits only for the writes that the disk has");
        history.Until(() => history.IsConfirmed(cut));
    }

    private static void AWriterWithoutALeaseNamesNoPosition(ClusterHistory history)
    {
        ServeWritten(history);
        PrimaryHost former = history.Writer;
        history.CutOff(0);
        history.Serve(1);
        history.WriteDone(One);
        Expect(former.Machine.Volume!.PositionAt(former.Node.Clock.Now) is null, "it names no position");
    }

    private static void AMarkSurvivesAWriterChange(ClusterHistory history)
    {
        ServeWritten(history);
        history.Rest();
        ChangeMark mark = history.Snapshot(2).Table.Mark;
        history.Kill(0);
        history.Serve(1);
        history.WriteDone(Three);
        ExpectOnlyThreeChanged(history.Snapshot(2), mark);
    }

    private static void AMarkSurvivesAReplacement(ClusterHistory history)
    {
        ServeWritten(history);
        ChangeMark mark = history.Snapshot(2).Table.Mark;
        history.WriteDone(Three);
        history.LoseDisk(2);
        ExpectOnlyThreeChanged(history.Snapshot(3), mark);
    }

    private static void AMissedEpochHidesNoLoss(ClusterHistory history)
    {
        ServeWritten(history);
        history.Rest();
        ChangeMark mark = history.Snapshot(2).Table.Mark;
        history.Kill(2);
        history.Serve(1);
        history.Serve(0);
        history.WriteDone(Three);
        history.Restart(2);
        history.Pass(5000);
        history.Rest();
        ExpectOnlyThreeChanged(history.Snapshot(1), mark);
        Expect(
            history.Snapshot(2).Table.ChangedSince(mark with { Sequence = mark.Sequence + 1 }) is null,
            "a mark beyond the end of its epoch is refused");
    }

    private static void ExpectOnlyThreeChanged(SimulatedCut cut, ChangeMark since) => Expect(
        cut.Table.ChangedSince(since) is
            [{ OffsetBytes: 3 << 20, LengthBytes: 1 << 20 } or
            { OffsetBytes: Three * BlockBytes, LengthBytes: BlockBytes }],
        "exactly the written block has changed, or its region");

    private static void AResyncPassesItsChangesOn(ClusterHistory history)
    {
        ServeWritten(history);
        history.WriteDone(Three + 5);
        history.Rest();
        ChangeMark mark = history.Snapshot(2).Table.Mark;
        history.LeaveOut(2);
        history.WriteDone(Three);
        Rejoin(history, 2);
        history.Rest();
        Expect(
            history.Snapshot(2).Table.ChangedSince(mark) is
                [{ OffsetBytes: Three * BlockBytes, LengthBytes: BlockBytes }],
            "exactly the copied block has changed");
    }

    private static void AResyncGoesThroughTheOverlay(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(2);
        history.LeaveOut(2);
        history.WriteDone(One);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        Expect(cut.IsOpen && cut.Cut.Overlay!.SavedBytes > 0, "the copy has saved the old grain");
    }

    private static void AReconcileGoesThroughTheOverlay(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(2);
        history.CutBetween(0, 2);
        history.WriteDone(One);
        history.Kill(0);
        history.Serve(1);
        Expect(cut.IsOpen && cut.Cut.Overlay!.SavedBytes > 0, "the copy has saved the old grain");
    }

    private static void ADiscardIsSavedFirst(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(2);
        history.Discard(0, 4 * RegionBlocks);
        history.Rest();
        Expect(cut.Cut.Overlay!.SavedBytes == 2 * StoreFormat.GrainBytes, "only grains with data take room");
    }

    private static void ADiscardOfAHoleReadsNothing(ClusterHistory history)
    {
        ServeWritten(history);
        history.Discard(0, 4 * RegionBlocks);
        history.Rest();
        SimulatedCut cut = history.Snapshot(2);
        history.Discard(0, 4 * RegionBlocks);
        history.Rest();
        Expect(cut.Cut.Overlay!.Changed() is [], "no grain is saved");
        history.WriteDone(One);
        history.Rest();
        Expect(cut.Cut.Overlay.Changed() is [_], "a write is saved all the same");
    }

    // The read of the image begins before the grain is saved, and ends after it is written.
    private static void AReaderMeetsAWrite(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(2);
        history.SlowDisk(2, 200);
        cut.Read(1 << 20, 1);
        history.SlowDisk(2, 1);
        history.WriteDone(One);
        history.Until(() => cut.ReadCount == 0);
    }

    private static void AFullOverlayStopsNoWrite(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(1, roomBytes: StoreFormat.GrainBytes);
        history.WriteDone(One);
        Expect(cut.IsOpen, "one grain fits");
        history.WriteDone(Two);
        Expect(cut.IsOver, "the cut has ended");
    }

    private static void AStalledOverlayStopsNoWrite(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(1);
        cut.SlowestNs = 100 * LatencyModel.Second;
        long begun = history.NowMs;
        history.WriteDone(One);
        Expect(history.NowMs - begun < 11_000, "the write waits 10 s at most");
    }

    private static void ACorruptBlockIsNotGivenOut(ClusterHistory history)
    {
        ServeWritten(history);
        history.Rest();
        SimulatedCut cut = history.Snapshot(2);
        history.TurnBit(2, One);
        history.ReadAll(cut);
        Expect(!cut.IsOpen, "the cut is dropped");
        history.Scrub();
    }

    private static void AFailedReplicaGivesNothingOut(ClusterHistory history)
    {
        ServeWritten(history);
        SimulatedCut cut = history.Snapshot(2);
        history.FailSyncs(2);
        history.Write(One);
        history.Flush();
        history.Until(() => history[2].Machine!.HasFailed);
        Expect(!cut.IsOpen, "the cut is dropped at once");
        history.Done();
        history.Mend(2);
        history.Kill(2);
    }

    private static void AGroupIsHeldTogether(ClusterHistory history)
    {
        ServeWritten(history);
        StreamPoint held = history.Position();
        history.Writer.Hold(history.Writer.Node.Clock.Now + 150 * LatencyModel.Millisecond);
        history.Write(One);
        history.Pass(100);
        Expect(history.OpenCount == 1 && history.BeginCut(2, held).Cut.Point == held, "the write waits");
        history.Pass(100);
        Expect(history.OpenCount == 0 && history.Position() != held, "the hold has ended, visibly");
    }

    private static void ACutOutlastsAChangeOfMembersAndSize(ClusterHistory history)
    {
        ServeWritten(history);
        history.Exchange(1, 3);
        SimulatedCut cut = history.Snapshot(2);
        history.Until(() => !history.IsExchanging);
        history.WriteDone(history.GrowDone());
        history.WriteDone(One);
        history.ReadAll(cut);
        Expect(cut.IsOpen, "the cut is still open");
    }

    // Epoch 2, of 0 alone, stamps a region far above the numbers of epoch 3. A write that comes after the
    // region's copy, while its sync is under way, must still count as a change.
    private static void AGhostVersionHidesNoWrite(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.FlushDone();
        WriteOnZeroOnly(history, writes: 20);
        RecordOnZeroOnly(history);
        history.Serve(2);
        history.WriteDone(One);
        _ = history.Snapshot(1);
        history.SlowSync(0, 300);
        history.Heal(0);
        history.Until(() => history.Writer.CopiesPushed > 0 && history.Volume!.Replicas.Knowing.Has(0));
        history.Pass(100);
        history.WriteDone(One);
        history.Until(() => history.Volume!.Replicas.Counting.Has(0));
    }
}
