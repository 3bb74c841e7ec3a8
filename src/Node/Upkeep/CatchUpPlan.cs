using Ublk.Common;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>
/// Finishes a volume's change, and gives a volume that nobody uses a writer until its replicas are in sync.
/// It ends when anybody takes that writer away, so it never competes with an operator.
/// </summary>
internal static class CatchUpPlan
{
    // Longer than an excluded replica must be in sync before it votes again.
    private const long StallLimitMs = 30_000;

    public static Decision Next(Goal goal)
    {
        if (CopyGate.NeedSettled(goal) is { } changing)
        {
            return changing;
        }

        VolumeRecord volume = goal.Volume;
        DetachedLag lag = goal.Observed.LagOf(volume);
        if (volume.Attachment is null && !goal.HasDone(ActionKind.Attach) && !goal.Memory.HadWriter &&
            lag.CanCatchUp)
        {
            return Reserve(goal, lag.Lagging) ?? goal.NeedWriter()!;
        }

        if (volume.Attachment is not { IsTemporary: true } attachment)
        {
            return new End(goal.HasDone(ActionKind.Attach)
                ? "the volume's next writer will finish the resync" : "nothing is left to do");
        }

        ReplicaRecord[] late = [.. lag.Usable.Where(replica => IsLate(goal, replica))];
        goal.TakeSlots(goal.Writer?.Stage == PrimaryStage.Serving ? late : lag.Lagging, attachment.Node);
        if (goal.NeedWriter() is { } unserved)
        {
            return unserved;
        }

        if (late.Length == 0)
        {
            return new End("the replicas that answer are in sync");
        }

        if (goal.StalledMs() > StallLimitMs)
        {
            return new End(
                $"its replicas do not get in sync, and the cluster will try again later; {goal.SeeExplain}",
                ExitCode.TimedOut);
        }

        long left = late.Sum(replica => goal.Observed.PlaceOf(volume, replica)?.MissingRegions ?? 0);
        return new Progress(left == 0 ? "waiting until its replicas are in sync"
            : $"resyncing: {Sizes.Format(left * StoreFormat.RegionBytes)} left");
    }

    public static bool IsLate(Goal goal, ReplicaRecord replica) => goal.Volume.IsExcluded(replica.Id) ||
        goal.Observed.PlaceOf(goal.Volume, replica)?.Stage != ReplicaStage.InSync;

    public static Decision? Reserve(Goal goal, ReplicaRecord[] lagging)
    {
        (CopyBudget budget, NodeRecord sender) = (goal.Round.Budget, goal.Host());
        if (!budget.MaySend(goal.Memory, sender) ||
            !lagging.All(one => budget.MayReceive(goal.Memory, one.Node, one.Disk)))
        {
            return CopyPlacement.NoSlot;
        }

        goal.TakeSlots(lagging, sender.Id);
        return null;
    }
}
