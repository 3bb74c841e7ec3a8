using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Upkeep;

/// <summary>
/// The slots for background work. A disk receives a number of copies at a time, and a node sends as many for
/// each of its disks. A scrub only reads and may last for hours, so it keeps no copy waiting.
/// </summary>
internal sealed class CopyBudget(int slots)
{
    private readonly List<Slot> _taken = [];

    /// <param name="sender">The node of the writer; null for a scrub.</param>
    public void Take(GoalMemory owner, uint node, string disk, uint? sender) =>
        _taken.Add(new(owner, node, disk, sender));

    public void Free(Predicate<GoalMemory> isOwner) => _taken.RemoveAll(slot => isOwner(slot.Owner));

    public int SentBy(uint node) => _taken.Count(slot => slot.Sender == node);

    public bool MaySend(GoalMemory asker, NodeRecord node) =>
        Fits(asker, _taken.FindAll(slot => slot.Sender == node.Id), slots * Math.Max(1, node.Disks.Count));

    public bool MayReceive(GoalMemory asker, uint node, string disk) =>
        Fits(asker, _taken.FindAll(slot => slot.Sender > 0 && slot.Node == node && slot.Disk == disk), slots);

    public bool IsIdle(ReplicaRecord replica) => !_taken.Exists(slot => replica.IsOn(slot.Node, slot.Disk));

    // The move of a whole volume may last for hours, so one repair always runs beside such moves.
    private static bool Fits(GoalMemory asker, List<Slot> taken, int most) =>
        taken.Count < most || (asker.IsRepair && !taken.Exists(slot => slot.Owner.IsRepair));

    private sealed record Slot(GoalMemory Owner, uint Node, string Disk, uint? Sender);
}
