using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Failed filesystems, reboots in order, and copied files: rules 29 to 31.</content>
public sealed partial class ScheduleTests
{
    // The live page of 2 still lists the write, so the recovery would compare nothing.
    private static void AFailedFilesystemTakesTheLivePage(ClusterHistory history)
    {
        history.Serve(2);
        history.WriteDone(Two);
        history.Rest();
        history.WriteDone(One);
        history.Pass(10);
        history.FailFilesystem(2);
        history.Restart(2);
        history.Serve(2);
        history.ReadDone(One);
    }

    // Two voided replicas would have to wait for the third, or to admit a loss.
    private static void AnOrderlyRebootLosesNothing(ClusterHistory history)
    {
        history.Serve(0);
        history.LeaveOut(2);
        history.WriteDone(One);
        history.ShutDown(0);
        history.ShutDown(1);
        history.Restart(0);
        history.Restart(1);
        history.Serve(0);
        history.ReadDone(One);
        ClusterHistory.Expect(history.LossesTold == 0, "the host goes on");
    }

    // Only the versions show what 2 has missed, because the recovery finds nothing uncertain.
    private static void AnOrderlyRebootKeepsVersions(ClusterHistory history)
    {
        AnOrderlyRebootLosesNothing(history);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Serve(2);
        history.ReadDone(One);
    }

    private static void AnOpeningEndsTheExactClose(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.ShutDown(1);
        history.Restart(1);
        history.Serve(1);
        history.LeaveOut(2);
        history.WriteDone(Two);
        history.Kill(0);
        history.LosePower(1);
        history.Restart(1);
        history.Heal(2);
        history.Attach(1);
        history.Pass(5000);
        ClusterHistory.Expect(!history.IsServed, "1 and 2 wait for 0, which alone has the write");
    }

    // The copy has the highest claim, by a write that was never acknowledged, and wrong bytes elsewhere.
    private static void ACopyIsNoSourceOfWhatOthersHave(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(Two);
        history.Rest();
        WriteOnZeroOnly(history);
        history.Kill(0);
        history.CopyFiles(0);
        history.TurnBit(0, Two);
        history.Restart(0);
        history.Heal(2);
        history.Serve(0);
        history.ReadDone(Two);
    }

    // The write that was never acknowledged lies in the very region in which the copy is wrong.
    private static void ACopyIsNoSourceBesideASoundQuorum(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One + 1);
        history.Rest();
        WriteOnZeroOnly(history);
        history.Kill(0);
        history.CopyFiles(0);
        history.Restart(0);
        history.TurnBit(0, One + 1);
        history.Heal(2);
        history.Serve(0);
        history.ReadDone(One + 1);
    }

    // Two victims of one power cut would still have every flushed write, but two copies need not.
    private static void TwoCopiesWaitForTheOriginal(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(Two);
        history.Rest();
        history.CutOff(2);
        foreach (int place in (int[])[0, 1])
        {
            history.Kill(place);
            history.CopyFiles(place);
            history.TurnBit(place, Two);
        }

        history.Restart(0);
        history.Restart(1);
        history.Attach(0);
        history.Pass(5000);
        ClusterHistory.Expect(!history.IsServed, "0 and 1 wait for 2");
        history.Heal(2);
        history.Until(() => history.IsServed);
        history.ReadDone(Two);
    }

    private static void ACopyThatJoinsIsCompared(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(Two);
        history.Rest();
        history.Kill(2);
        history.CopyFiles(2);
        history.TurnBit(2, Two);

        // The first process ends before the ring has the finding, and the second one after that.
        history.Restart(2);
        history.Kill(2);
        history.CutOff(2);
        history.Restart(2);
        history.Pass(100);
        history.Kill(2);
        history.Restart(2);
        history.Heal(2);
        history.Until(() => history.Volume!.Replicas.Counting.Has(2));
        history.Serve(2);
        history.ReadDone(Two);
    }
}
