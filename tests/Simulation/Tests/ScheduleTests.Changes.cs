using Ublk.Tests.Simulation.Cluster;
using Ublk.Tests.Simulation.World;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Changed blocks: rules 32 and 33. Each schedule ends with a comparison of all images.</content>
public sealed partial class ScheduleTests
{
    private const int BlockBytes = 4096;

    private static void ManyChangesMakeARegionWhole(ClusterHistory history)
    {
        history.Serve(0);
        history.LeaveOut(2);
        for (int write = 0; write < 20; write++)
        {
            history.WriteDone(One + 2 * write);
        }

        Rejoin(history, 2);
    }

    // The source's new record begins after the first write.
    private static void ACrashFallsBackToRegions(ClusterHistory history)
    {
        history.Serve(0);
        history.LeaveOut(2);
        history.WriteDone(One);
        history.Kill(0);
        history.Restart(0);
        history.Serve(0);
        history.WriteDone(One + 5);
        Rejoin(history, 2);
    }

    // The file of the first close lacks the write that followed it.
    private static void SavedChangesServeOnce(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.ShutDown(0);
        history.Restart(0);
        history.Serve(0);
        history.Rest();
        history.LeaveOut(2);
        history.WriteDone(One + 5);
        history.Kill(0);
        history.Restart(0);
        history.Serve(0);
        Rejoin(history, 2);
    }

    private static void ChangesOutlastRebootsAndWriters(ClusterHistory history)
    {
        history.Serve(0);
        Array.ForEach([One, Two, Three], history.WriteDone);
        history.FlushDone();
        history.Pass(1500);
        history.ShutDown(2);
        history.WriteDone(One + 5);
        history.ShutDown(0);
        history.ShutDown(1);
        history.Restart(0);
        history.Restart(1);
        history.Serve(1);
        history.WriteDone(One + 200);
        history.WriteDone(Two + 5);
        long before = ReadBytesOf(history);
        history.Restart(2);
        Rejoin(history, 2);
        long read = ReadBytesOf(history) - before;
        ClusterHistory.Expect(read <= 3 * 3 * BlockBytes, $"little is read for three blocks: {read} bytes");
    }

    // Only 0 has the first write, and the next epoch goes on without it. Nothing tells the source of that
    // block.
    private static void AGhostBlockIsCopiedToo(ClusterHistory history)
    {
        history.Serve(0);
        history.WriteDone(One);
        history.Rest();
        history.CutOff(0);
        history.Write(One + 5);
        history.Pass(100);
        history.Serve(1);
        history.WriteDone(One + 9);
        Rejoin(history, 0);
    }

    private static void ACopyYieldsOnTheNetwork(ClusterHistory history)
    {
        history.YieldsOnNetwork = true;
        history.Serve(0);
        history.LeaveOut(2);
        WriteInRegions(history, regions: 32, RegionBlocks);
        history.Heal(2);
        history.Until(() => history.Writer.CopiesPushed > 0);
        long began = history.NowMs;
        history.Until(() =>
        {
            history.Writer.Options.Network!.OnDelayed(LatencyModel.Millisecond, history[0].Node.Clock.Now);
            return history.Volume!.Replicas.Counting.Has(2);
        });
        ClusterHistory.Expect(history.NowMs - began > 500, $"the copy takes {history.NowMs - began} ms");
    }

    private static long ReadBytesOf(ClusterHistory history) =>
        Enumerable.Range(0, 3).Sum(place => history[place].Image.ReadBytes);

    private static void Rejoin(ClusterHistory history, int node)
    {
        history.Heal(node);
        history.Until(() => history.Volume!.Replicas.Counting.Has(node));
    }
}
