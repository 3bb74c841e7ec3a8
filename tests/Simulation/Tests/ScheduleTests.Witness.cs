using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Tests.Simulation.Cluster;
using static Ublk.Tests.Simulation.Cluster.ClusterHistory;

namespace Ublk.Tests.Simulation.Tests;

/// <content>Two replicas and a witness, with the times of production (section 12).</content>
public sealed partial class ScheduleTests
{
    // Longer than any wait of a writer.
    private const int LongMs = 30_000;

    private static Schedule[] WitnessSchedules()
    {
        SimulationOptions two =
            s_two with { Kind = HistoryKind.Witness, Nodes = 3, DegradeTimes = DegradeTimes.AfterFailover };
        Action<ClusterHistory>[] ofTwo =
        [
            TheSurvivorGoesOnAlone, AFrozenReplicaIsExcluded, TheHostDiesAndTheOtherTakesOver,
            AStaleReplicaWaitsForTheCurrentOne, BothWantToBeAlone, AnExclusionWhoseAnswerIsLost,
            AHostThatIsCutOffAcknowledgesNothing, AHalfCopiedReplicaIsNotAlone, AVoidedReplicaIsNotAlone,
            ADeathWhileJointExcludesAgain, ALateFailoverLosesToAnExclusion, ExclusionNeedsTheWitness,
            AForgottenExclusionIsNotRepeated, AnAcceptedLossHasOneWriter, OldDataSurvivesALoneReplicasReboot,
            TheHostsOwnDiskIsExcluded, AFullDiskIsExcluded, APlannedAbsenceNeedsNoExclusion,
            AnIdleVolumeSettles,
            AShortRestartExcludesNobody, AnExcludedLocalDiskHoldsNothingUp, ASuspectReplicaIsTheLastResort,
        ];
        Action<ClusterHistory>[] ofThree = [ThreeDieInTurn, TwoOfThreeAtOnceStop, SurvivorsThatDifferWait];
        return
        [
            .. ofTwo.Select(steps => new Schedule("section 12", steps) { World = two }),
            .. ofThree.Select(
                steps => new Schedule("section 12", steps) { World = two with { Replicas = 3, Nodes = 4 } }),
        ];
    }

    private static bool IsServedWith(ClusterHistory h, params int[] places) =>
        h.Volume is { Stage: VolumeStage.Serving, Replicas.Configuration: { Next: null } served } &&
        served.Members == places.Aggregate(default(ReplicaMask), (all, place) => all.With(place));

    private static void GoesOnWithin(ClusterHistory h, int milliseconds, params int[] places)
    {
        long since = h.NowMs;
        h.Until(() => IsServedWith(h, places));
        h.WriteDone(Two);
        Expect(h.NowMs - since <= milliseconds, $"it writes after {milliseconds} ms, not {h.NowMs - since}");
        h.ReadSucceeds(One);
    }

    private static void Stops(ClusterHistory h)
    {
        int before = h.Exclusions;
        h.Pass(LongMs);
        Expect(h.Exclusions == before, "nobody is excluded");
        Expect(h.Volume is not { Replicas.CanServe: true }, "the volume is not served");
    }

    private static void BeginWritten(ClusterHistory h)
    {
        h.Serve(0);
        h.WriteDone(One);
    }

    private static void BeginAlone(ClusterHistory h)
    {
        BeginWritten(h);
        h.Kill(1);
        GoesOnWithin(h, 4000, 0);
    }

    // The proposal is left in a voter's log, where it may be committed at any later time.
    private static void LeaveProposalOpen(ClusterHistory h)
    {
        BeginWritten(h);
        (h.Log.TroublePermille, h.Log.HoldsLate) = (1000, true);
        h.CutBetween(0, 1);
        h.Until(() => h.Log.LateCount > 0);
    }

    private static void TheSurvivorGoesOnAlone(ClusterHistory h)
    {
        BeginAlone(h);
        h.Restart(1);
        GoesOnWithin(h, 13_000, 0, 1);
        Expect(h.Log.State.Wanted is null, "nobody is expected back");
        h.Kill(0);
        h.Attach(1);
        GoesOnWithin(h, 4000, 1);
    }

    private static void AFrozenReplicaIsExcluded(ClusterHistory h)
    {
        BeginWritten(h);
        h.Freeze(1);
        h.Write(Three);
        GoesOnWithin(h, 4000, 0);
    }

    private static void AShortRestartExcludesNobody(ClusterHistory h)
    {
        BeginWritten(h);

        // The later ones meet an idle volume, at several moments between two of its heartbeats.
        for (int round = 0; round < 6; round++)
        {
            h.Kill(1);
            h.Pass(800);
            h.Restart(1);
            h.Pass(LongMs + 90 * round);
            Expect(h.Exclusions == 0 && IsServedWith(h, 0, 1), "both still vote");
        }
    }

    private static void TheHostDiesAndTheOtherTakesOver(ClusterHistory h)
    {
        BeginWritten(h);
        h.LosePower(0);
        h.Attach(1);
        GoesOnWithin(h, 4000, 1);
    }

    private static void AStaleReplicaWaitsForTheCurrentOne(ClusterHistory h)
    {
        BeginAlone(h);
        h.Kill(0);
        h.Restart(1);
        h.Attach(1);
        Stops(h);
        h.Restart(0);
        h.Until(() => h.IsServedBy(1));
        h.ReadSucceeds(Two);
    }

    private static void BothWantToBeAlone(ClusterHistory h)
    {
        LeaveProposalOpen(h);
        h.Log.TroublePermille = 0;
        h.Attach(1);
        h.Until(() => h.Log.State.Holder == 1);
        h.Log.HoldsLate = false;
        h.Until(() => h.Exclusions > 0);
        Expect(h.Log.State.Configuration.Members == ReplicaMask.Of(1), "the new host goes on");
        GoesOnWithin(h, 4000, 1);
        Expect(h.Exclusions == 1, "there is one exclusion");
    }

    private static void AnExclusionWhoseAnswerIsLost(ClusterHistory h)
    {
        LeaveProposalOpen(h);
        h.Heal(1);
        Stops(h);
        (h.Log.TroublePermille, h.Log.HoldsLate) = (0, false);
        h.Until(() => h.IsServed);
        h.ReadSucceeds(One);
    }

    private static void AHostThatIsCutOffAcknowledgesNothing(ClusterHistory h)
    {
        BeginWritten(h);
        h.CutOff(0);
        VolumeMachine former = h.Volume!;
        ulong acknowledged = former.Acknowledged;
        h.Write(Three);
        h.Attach(1);
        GoesOnWithin(h, 4000, 1);
        h.Pass(LongMs);
        Expect(former.Acknowledged == acknowledged && h.IsServedBy(1), "the former host has done nothing");
    }

    private static void AHalfCopiedReplicaIsNotAlone(ClusterHistory h)
    {
        (h.RegionsBeforeServing, h.CopyIntervalMs) = (0, 20_000);
        BeginWritten(h);
        h.WriteDone(Two);
        h.WriteDone(Three);
        h.LosePower(1);
        h.Restart(1);
        h.Until(() => h.Volume?.Replicas.Lagging.Has(1) == true);
        h.Kill(0);
        h.Attach(1);
        Stops(h);
    }

    private static void AVoidedReplicaIsNotAlone(ClusterHistory h)
    {
        BeginWritten(h);
        h.Kill(0);
        h.LosePower(1);
        h.Restart(1);
        h.Attach(1);
        Stops(h);
    }

    private static void ADeathWhileJointExcludesAgain(ClusterHistory h)
    {
        BeginAlone(h);
        h.Restart(1);
        h.Until(() => h.Log.State.Configuration.Next is not null);
        h.Kill(1);
        h.Until(() => h.Exclusions == 2);
        GoesOnWithin(h, 1000, 0);
        Expect(h.Log.State.Wanted?.Members.Count == 2, "it is still expected back");
    }

    // The returning replica is killed before it has flushed for the joint configuration.
    private static void AnIdleVolumeSettles(ClusterHistory h)
    {
        BeginWritten(h);
        h.Kill(1);
        h.Until(() => IsServedWith(h, 0));
        h.Restart(1);
        h.Until(() => h.Volume!.Replicas.Configuration.Next is not null);
        h.Kill(1);
        h.Restart(1);
        h.Pass(LongMs);
        Expect(IsServedWith(h, 0, 1), "the change ends without a write");
    }

    // Production refuses such a failover. Even one that got through would not serve the old data.
    private static void ALateFailoverLosesToAnExclusion(ClusterHistory h)
    {
        BeginWritten(h);
        h.CutBetween(0, 1);
        GoesOnWithin(h, 4000, 0);
        h.Attach(1);
        Stops(h);
        h.Attach(0);
        GoesOnWithin(h, 4000, 0);
    }

    private static void ExclusionNeedsTheWitness(ClusterHistory h)
    {
        BeginWritten(h);
        h.Kill(h.Witness);
        h.Kill(1);
        Stops(h);
        h.Restart(h.Witness);
        GoesOnWithin(h, 1000, 0);
        h.Kill(h.Witness);
        h.Kill(0);
        h.Restart(0);
        GoesOnWithin(h, 4000, 0); // Its right to be alone is on record already.
    }

    private static void AForgottenExclusionIsNotRepeated(ClusterHistory h)
    {
        VolumeConfiguration both = h.Log.State.Configuration;
        BeginAlone(h);
        VolumeConfiguration alone = h.Log.State.Configuration;
        h.Kill(0);
        _ = h.Log.Apply(state => state with { Configuration = both, Wanted = null, IsLatched = true });
        h.Restart(1);
        h.Attach(1);
        Stops(h);

        // The lone replica returns, and the operator keeps it.
        _ = h.Log.Apply(state => state.With(new VolumeConfiguration(500, alone.Group)) with { Holder = -1 });
        h.Restart(0);
        h.Attach(0);
        GoesOnWithin(h, 4000, 0);
        h.Until(() => !h.Log.State.IsLatched);
        Expect(h.Volume!.Replicas.Counting.Has(1), "the latch ends only when both are in sync");
    }

    private static void AnAcceptedLossHasOneWriter(ClusterHistory h)
    {
        BeginWritten(h);
        h.FlushDone();
        h.Kill(1);
        h.Until(() => IsServedWith(h, 0));
        h.LosePower(0);
        h.CutOff(0);
        var kept = new VolumeConfiguration(500, new ReplicaGroup(ReplicaMask.Of(1), new QuorumRule(1, 1)));
        _ = h.Log.Apply(
            state => state with { Configuration = kept, Wanted = null, Holder = -1, Epoch = 500 });
        h.Restart(1);
        h.Attach(1);
        GoesOnWithin(h, 4000, 1);
        h.Restart(0);
        h.Pass(LongMs);
        Expect(!h.IsAsking(0) && h.IsServedBy(1), "the former host waits for the log");
    }

    private static void OldDataSurvivesALoneReplicasReboot(ClusterHistory h)
    {
        BeginWritten(h);
        h.Kill(0);
        h.SlowSync(1, 3000);
        h.Attach(1);
        h.Until(() => h.Exclusions > 0);
        h.LosePower(1);
        h.SlowSync(1, 1);
        h.Restart(1);
        GoesOnWithin(h, 4000, 1);
    }

    private static void TheHostsOwnDiskIsExcluded(ClusterHistory h)
    {
        BeginWritten(h);
        h.FailWrites(0);
        h.Write(Three);
        GoesOnWithin(h, 4000, 1);
        Expect(h.IsServedBy(0), "the host keeps the volume");
        h.Kill(0);
    }

    private static void AnExcludedLocalDiskHoldsNothingUp(ClusterHistory h)
    {
        BeginWritten(h);
        h.Leaving = ReplicaMask.Of(0);
        h.Until(() => IsServedWith(h, 1));
        h.SlowDisk(0, LongMs);
        long since = h.NowMs;
        h.ReadSucceeds(One);
        h.WriteDone(Three);
        Expect(h.NowMs - since < 1000, "the host does not wait for its own disk");
        h.SlowDisk(0, 1);
    }

    // The disk of replica 1 ends the epoch. It has recovered when the other replica's disk dies.
    private static void ASuspectReplicaIsTheLastResort(ClusterHistory h)
    {
        BeginWritten(h);
        h.FillDisk(1);
        h.Write(Three);
        h.Until(() => !h.IsServed);
        h.Mend(1);
        h.FailRing(0);
        GoesOnWithin(h, 12_000, 1);
        h.Kill(0);
    }

    private static void AFullDiskIsExcluded(ClusterHistory h)
    {
        BeginWritten(h);
        h.FillDisk(1);
        h.Write(Three);
        GoesOnWithin(h, 14_000, 0);
    }

    private static void APlannedAbsenceNeedsNoExclusion(ClusterHistory h)
    {
        BeginWritten(h);
        PrimaryHost writer = h.Writer;
        h.Leaving = ReplicaMask.Of(1);
        GoesOnWithin(h, 2000, 0);
        h.Pass(LongMs);
        Expect(IsServedWith(h, 0), "it stays out during its maintenance");
        h.Kill(1);
        h.WriteDone(Three);
        h.Restart(1);
        h.Leaving = default;
        GoesOnWithin(h, 13_000, 0, 1);
        Expect(h.Exclusions == 0 && h.Writer == writer, "the epoch has not ended");
    }

    private static void ThreeDieInTurn(ClusterHistory h)
    {
        BeginWritten(h);
        h.Freeze(2);
        GoesOnWithin(h, 13_000, 0, 1);
        h.LosePower(0);
        h.Attach(1);
        GoesOnWithin(h, 4000, 1);
    }

    private static void TwoOfThreeAtOnceStop(ClusterHistory h)
    {
        BeginWritten(h);
        h.LeaveOut(1);
        h.WriteDone(Two);
        h.Kill(0);
        h.Kill(2);
        h.Heal(1);
        h.Attach(1);
        Stops(h);
    }

    // While the group shrinks to replicas 0 and 1, replica 1 dies. Replica 2 is back, but lacks a write.
    private static void SurvivorsThatDifferWait(ClusterHistory h)
    {
        BeginWritten(h);
        h.Kill(2);
        h.WriteDone(Two);
        h.Until(() => h.Log.State.Configuration.Next is not null);
        h.Kill(1);
        h.Kill(0);
        h.Restart(2);
        h.Restart(0);
        Stops(h);
    }
}
