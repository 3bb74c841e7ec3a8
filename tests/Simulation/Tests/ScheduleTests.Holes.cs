using Ublk.Replication.Primary;
using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Regions without data: rule 26.</content>
public sealed partial class ScheduleTests
{
    private const int FreshRegions = HoleSurvey.RepeatAfterRegions + 40;

    private static void DiscardWithout(ClusterHistory history, int away, int block)
    {
        history.LeaveOut(away);
        history.Discard(block, 1);
        history.Done();
        history.FlushDone();
        history.RestOthers(away);
    }

    private static void AHoleIsNotRead(ClusterHistory history)
    {
        history.Serve(0);
        DiscardWithout(history, 2, One);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Scrub();
        ClusterHistory.Expect(
            Enumerable.Range(0, 3).All(place => history[place].Image.ReadBytes == 0), "nothing is read");
    }

    private static void StaleDataUnderAHoleIsRemoved(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.Rest();
        DiscardWithout(history, 2, One);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
    }

    // 2 has seen the hole, and applies a write there before it acts on that.
    private static void AWriteMeetsAnOfferedHole(ClusterHistory history)
    {
        history.Serve(0);
        DiscardWithout(history, 2, One);
        history[2].SearchDelayNs = World.LatencyModel.Second;
        history.Heal(2);
        history.Until(() => history[2].Machine!.State.Missing.Count > 0);
        history.Pass(500);
        history.WriteDone(One);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Rest();
        ClusterHistory.Expect(
            history[2].Machine!.State.Versions[1] == history[0].Machine!.State.Versions[1],
            "the region has the version of the write");
    }

    // Of five replicas, only 0 and 2 get the discard to stable media.
    private static void ADiscardOnTooFewDisksNeedsIntents(ClusterHistory history)
    {
        int[] slow = [1, 3, 4];
        history.Serve(0);
        history.LeaveOut(2);
        Array.ForEach(slow, place => history.SlowSync(place, 9000));
        history.Discard(One, 1);
        history.Done();
        history.Until(() => history[0].Machine!.Durable == history.Volume!.Acknowledged);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        Array.ForEach(slow, place => history.SlowSync(place, 1));
    }

    // The discard comes after the first search.
    private static void FreshHolesAreFoundLater(ClusterHistory history)
    {
        history.CopyIntervalMs = 20;
        history.Serve(0);
        history.LeaveOut(2);
        for (int region = 0; region < FreshRegions; region++)
        {
            history.WriteDone(region * RegionBlocks);
        }

        history.RestOthers(2);
        history.Heal(2);
        history.Until(() => history[2].Machine!.State.Missing.Count is > 0 and < FreshRegions);
        history.Discard((FreshRegions - 2) * RegionBlocks, 1);
        history.Done();
        history.FlushDone();
        history.Until(() => history[2].Machine!.State.Missing.Count < 20);
        ClusterHistory.Expect(
            !history[2].Machine!.State.Missing.Contains(FreshRegions - 2), "the hole waits for no copy");
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
    }

    private static void AHoleBecomesWholeBetweenSessions(ClusterHistory history) =>
        ResetWhileRecording(history, () => history.Discard(One, 1));

    private static void ANewRegionBecomesWholeBetweenSessions(ClusterHistory history) =>
        ResetWhileRecording(history, () => history.Write(One));

    // The new replica 3 records D, and then that the region is whole. Its session ends during the latter.
    private static void ResetWhileRecording(ClusterHistory history, Action change)
    {
        history.CopyIntervalMs = 3000;
        history.Serve(0);
        change();
        history.Done();
        history.Rest();
        history.Exchange(2, node: 3);
        history.Until(() => history[3].Machine!.State.Missing.Count > 0);
        history.SlowRing(3, 500);
        history.Until(() => history[3].Machine!.Durable > 0);
        history.Pass(100);
        history.SlowRing(3, 1);
        history.Reset(0, 3);
        history.Until(() => !history.IsExchanging);
    }

    private static void AScrubFindsDataInAHole(ClusterHistory history)
    {
        history.Serve(0);
        history.TurnBit(1, One);
        history.Scrub();
        ClusterHistory.Expect(history.Writer.Scrubbed!.BlocksRepaired == 1, "the block is repaired");
    }
}
