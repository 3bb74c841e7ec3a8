using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>What reads may return: section 5 and rules 12 and 13.</content>
public sealed partial class ScheduleTests
{
    // New replicas refuse the first lease, and the next heartbeat is due after two seconds.
    private static void TheFirstReadWaitsForNoHeartbeat(ClusterHistory history)
    {
        history.Serve(0);
        history.Read(One);
        history.Pass(500);
        ClusterHistory.Expect(history.OpenCount == 0, "the read is answered");
    }

    // A read is in flight when its writer is frozen; when that resumes, another writer has written.
    private static void AFrozenWriterReadsNothing(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(1);
        history.ReadDone(1);
        history.SlowDisk(0, 100);
        history.Read(1);
        history.Pass(10);
        history.Freeze(0);
        history.Pass(3000);
        history.Serve(1);
        history.WriteDone(1);
        history.Thaw(0);
        history.Pass(500);
    }

    private static void AReadLeavesAPeerThatHangs(ClusterHistory history)
    {
        history.Serve(3);
        history.Until(() => history.Volume!.Replicas.Counting.Count == 3);
        history.WriteDone(1);
        history.Freeze(0);
        history.Read(1);
        history.Pass(6000);
        ClusterHistory.Expect(history.OpenCount == 0, "another replica has answered the read");
        history.Thaw(0);
    }

    private static void AReadLeavesAPeersHungDisk(ClusterHistory history)
    {
        history.Serve(3);
        history.Until(() => history.Volume!.Replicas.Counting.Count == 3);
        history.WriteDone(1);
        history.Rest();
        history.SlowDisk(0, 20_000);
        history.Read(1);
        history.Pass(9000);
        ClusterHistory.Expect(history.OpenCount == 1, "a slow disk has its time");
        history.Pass(2000);
        ClusterHistory.Expect(history.OpenCount == 0, "another replica has answered the read");
        history.SlowDisk(0, 1);
    }

    // 0 serves before 2 has answered, and opens another session to it. Its request from the first session
    // arrives while 0 is frozen. 0 would resume reading before the grant of 2 expires.
    private static void AStaleSessionsRequestEndsNoGrant(ClusterHistory history)
    {
        history.SlowWay(0, 2, 100);
        history.Serve(0);
        history.SlowWay(0, 2, 1);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Pass(40);
        history.Freeze(0);
        history.Pass(40);
        history.Attach(1);
        history.Pass(20);
        ClusterHistory.Expect(!history.IsServedBy(1), "the grants to 0 have not ended");
        history.Thaw(0);
        history.Until(() => history.IsServedBy(1));
        history.WriteDone(1);
        history.ReadDone(1);
    }

    // A write that only 0 gets overlaps a read in flight; then 0 is lost.
    private static void AWriteWaitsForARead(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(1);
        history.LeaveOut(2);
        history.ReadDone(1);
        history.SlowDisk(0, 100);
        history.Read(1);
        history.SlowDisk(0, 1);
        history.CutBetween(0, 1);
        history.Write(1);
        history.Pass(200);
        GoOnWithoutZero(history);
    }

    // What 0 alone has is read; then 0 is gone.
    private static void DataOnOnlyOneReplicaIsNotRead(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(1);
        history.LeaveOut(2);
        history.ReadDone(1);
        history.CutBetween(0, 1);
        history.Write(1);
        history.Pass(50);
        history.Read(1);
        history.Pass(50);
        GoOnWithoutZero(history);
    }

    // 2 has missed what was written last; 1 has not.
    private static void GoOnWithoutZero(ClusterHistory history)
    {
        history.Kill(0);
        history.Heal(2);
        history.Serve(1);
        history.ReadDone(1);
        history.Restart(0);
    }

    // The writer has no replica of its own, and asks 0, which has not applied yet what 1 and 2 have.
    private static void APeerShowsAllThatIsAcknowledged(ClusterHistory history)
    {
        history.Serve(3);
        history.WriteDone(1);
        history.SlowDisk(0, 1000);
        history.WriteDone(1);
        history.SlowDisk(0, 1);
        history.ReadDone(1);
    }

    // The writer's own replica could not take a write that the others have, and is being brought up to date.
    private static void AStaleCopyIsNotRead(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.FailWrites(0);
        history.SlowDisk(1, 1000);
        history.WriteDone(One);
        history.Mend(0);
        history.Until(() => history.Volume!.Replicas.Knowing.Has(0));
        ClusterHistory.Expect(history[0].Machine!.State.Missing.Count > 0, "0 misses something");
        history.ReadDone(One);
    }

    // The writer's own replica was away while others took a write, which the window has for the slow 4; now
    // it is applying it.
    private static void ALocalCopyCatchesUpBeforeItIsRead(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(1);
        history.ReadDone(1);
        history.SlowDisk(4, 3000);
        history.Reset(0, 0);
        history.WriteDone(1);
        history.SlowDisk(0, 500);
        history.Until(() => history.Volume!.Replicas.Knowing.Has(0));
        history.SlowDisk(0, 1);
        history.ReadDone(1);
    }
}
