using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Cluster;

namespace Ublk.Tests.Simulation.Tests;

/// <content>A replica joins that had applied a write beyond a gap: its claim does not tell of that.</content>
public sealed partial class ScheduleTests
{
    // Only 0 has that write besides: with a sound 1, a recovery from 1 and 2 would go on without it.
    private static void WhoForgetsAWriteIsVoided(ClusterHistory history)
    {
        LeaveAGapAtOne(history);
        history.Kill(2);
        history.WriteDone(One);
        history.Kill(1);
        ExpectOneToJoinAs(history, ReplicaCondition.Voided);
    }

    private static void WhatWOthersHaveMayBeForgotten(ClusterHistory history)
    {
        LeaveAGapAtOne(history);
        history.WriteDone(One);
        history.Pass(20);
        history.Kill(1);
        history.FlushDone();
        ExpectOneToJoinAs(history, ReplicaCondition.Sound);
    }

    private static void LeaveAGapAtOne(ClusterHistory history)
    {
        history.Serve(0);
        history.Pass(20);
        history.SlowDisk(1, 300);
        history.WriteDone(Two);
        history.Pass(20);
        history.SlowDisk(1, 1);
    }

    private static void ExpectOneToJoinAs(ClusterHistory history, ReplicaCondition condition)
    {
        history.Restart(1);
        history.Until(() => history[1].Machine!.State.Missing.Count > 0);
        ClusterHistory.Expect(history[1].Machine!.State.Condition == condition, $"1 is {condition}");
    }
}
