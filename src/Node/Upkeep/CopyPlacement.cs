using Ublk.Common;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using static Ublk.Node.Upkeep.Decision;

namespace Ublk.Node.Upkeep;

/// <summary>Places a new replica where the budget has a slot for its copy.</summary>
internal static class CopyPlacement
{
    public static Wait NoSlot { get; } = new(
        "other replicas are being copied first (see 'qublk job list' and the setting 'rebuild-slots')",
        LimitMs: null);

    /// <summary>Takes the slots and returns null, or says why there is no place now.</summary>
    public static Decision? Reserve(Goal goal, JobStep step, bool isAutomatic, out CopyTarget target)
    {
        target = default;
        (CopyBudget budget, NodeRecord sender) = (goal.Round.Budget, goal.Host());
        if (!budget.MaySend(goal.Memory, sender))
        {
            return NoSlot;
        }

        bool HasFailed(uint node, string disk) =>
            goal.Memory.Avoided.Exists(one => one.Node == node && one.Disk == disk);
        ReplicaPlacement Without(Func<uint, string, bool> isOut) => new(
            goal.State, goal.Volume, step, isAutomatic,
            [.. goal.Observed.Rooms.Select(
                disk => isOut(disk.Node, disk.Disk) ? disk with { Refusal = "has failed before" } : disk)]);

        CommandException? refusal = Without(HasFailed).TryChoose(out target);
        if (refusal is not null || HasFailed(target.Node, target.Disk))
        {
            return goal.Memory.Avoided is [.., var last]
                ? last.Failure : new End(refusal!.Message, refusal.Code);
        }

        // Speed is not worth a failure domain, or the replica's place on its node.
        if (!budget.MayReceive(goal.Memory, target.Node, target.Disk))
        {
            uint best = target.Node;
            ReplicaPlacement idle =
                Without((node, disk) => HasFailed(node, disk) || !budget.MayReceive(goal.Memory, node, disk));
            if (idle.TryChoose(out target) is not null ||
                !budget.MayReceive(goal.Memory, target.Node, target.Disk) ||
                !idle.IsAsGood(target.Node, best))
            {
                return NoSlot;
            }
        }

        budget.Take(goal.Memory, target.Node, target.Disk, sender.Id);
        return null;
    }
}
