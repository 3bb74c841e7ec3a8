using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>What a large hot set may cost: rule 27.</content>
public sealed partial class ScheduleTests
{
    // The host's process is killed while four regions are hot, and only one is written before it returns.
    private static void AJoinSparesWhatCouldBeCold(ClusterHistory history)
    {
        WriteFourRegions(history);
        history.Pass(1500);
        history.Kill(0);
        history.Serve(1);
        history.WriteDone(One);
        history.Restart(0);
        history.Until(() => history[0].Machine!.State.Missing.Count > 0);
        ClusterHistory.Expect(history[0].Machine!.State.Intents.Count >= 4 * 16, "all four are hot");
        ClusterHistory.Expect(history[0].Machine!.State.Missing.Count == 1, "only one is missing");
    }

    private static void AnOutageIsComparedWhileServed(ClusterHistory history)
    {
        ServeAfterOutage(history, [0, 1]);
        history.WriteDone(One);
        history.FlushDone();
        ClusterHistory.Expect(history[1].Machine!.State.Missing.Count >= 2, "no request waited for the rest");
        history.CopyIntervalMs = 0;
        history.Serve(1);
        history.ReadDone(Three);
        history.Restart(2);
    }

    private static void FollowersOutliveAVoidedLeader(ClusterHistory history)
    {
        ServeAfterOutage(history, [0, 1, 2]);
        history.WriteDone(One);
        history.Kill(0);
        history.CopyIntervalMs = 0;
        history.Attach(1);
        history.Pass(5000);
        ClusterHistory.Expect(history.IsServedBy(1), "the followers are enough");
        Array.ForEach([One, Two, Three], history.ReadDone);
        history.Restart(0);
    }

    // 2 does not return from the first outage, and the second one interrupts the comparison.
    private static void ASecondOutageNeedsNoMoreReplicas(ClusterHistory history)
    {
        ServeAfterOutage(history, [0, 1]);
        history.WriteDone(One);
        history.FlushDone();
        ClusterHistory.Expect(history[1].Machine!.State.Missing.Count > 0, "1 is not compared yet");
        Array.ForEach([0, 1], history.LosePower);
        Array.ForEach([0, 1], history.Restart);
        history.CopyIntervalMs = 0;
        history.Attach(1);
        history.Pass(5000);
        ClusterHistory.Expect(history.IsServedBy(1), "the same two are enough");
        Array.ForEach([One, Two, Three], history.ReadDone);
        history.Restart(2);
    }

    // 2 loses power while it lags, returns, and learns the newest view. Later only 0 loses power.
    private static void ARejoinedFollowerSharesNoOutage(ClusterHistory history)
    {
        history.Serve(1);
        history.Until(() => history.Volume!.Replicas.Counting.Count == 3);
        history.LeaveOut(2);
        Array.ForEach([1, One, Two, Three], history.WriteDone);
        history.CopyIntervalMs = 30_000;
        history.Serve(0);
        history.Heal(2);
        history.Until(() => history[2].Machine!.State.Missing.Count == 3);
        history.WriteDone(Three);
        history.Pass(50);
        history.LosePower(2);
        history.Restart(2);
        history.Until(() => history[2].Machine!.State.Missing.Count == 4);
        history.Until(() => !history[2].Machine!.State.Missing.Contains(0));
        history.SlowSync(0, 20_000);
        history.WriteDone(Three);
        history.Pass(50);
        history.LosePower(0);
        history.CutOff(1);
        history.SlowSync(0, 1);
        history.Restart(0);
        history.CopyIntervalMs = 0;
        history.Attach(0);
        history.Pass(5000);
        ClusterHistory.Expect(!history.IsServedBy(0), "this is not one outage of both");
        history.Heal(1);
        history.Until(() => history.IsServedBy(0));
        history.ReadDone(Three);
    }

    private static void ServeAfterOutage(ClusterHistory history, int[] returning)
    {
        WriteFourRegions(history);
        history.Pass(50);
        history.WriteDone(Three);
        Array.ForEach([0, 1, 2], history.LosePower);
        Array.ForEach(returning, history.Restart);
        (history.RegionsBeforeServing, history.RegionsAfterOutage, history.CopyIntervalMs) = (0, 0, 30_000);
        history.Serve(0);
    }

    private static void WriteFourRegions(ClusterHistory history)
    {
        history.Serve(0);
        history.Until(() => history.Volume!.Replicas.Counting.Count == 3);
        Array.ForEach([1, One, Two, Three], history.WriteDone);
        history.FlushDone();
    }
}
