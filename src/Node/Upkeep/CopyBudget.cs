using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Upkeep;

/// <summary>
/// The slots for background work. A disk receives a number of copies at a time, and a node sends as many for
/// each of its disks. A scrub only reads and may last for hours, so it keeps no copy waiting.
/// </summary>
internal sealed class CopyBudget(int slots)
{
    private readonly List<(GoalMemory Owner, uint Node, string Disk, uint? Sender)> _taken = [];

    /// <param name="sender">The node of the writer; null for a scrub.</param>
    public void Take(GoalMemory owner, uint node, string disk, uint? sender) =>
        _taken.Add((owner, node, disk, sender));

    public void Free(Predicate<GoalMemory> isOwner) => _taken.RemoveAll(slot => isOwner(slot.Owner));

    public int SentBy(uint node) => _taken.Count(slot => slot.Sender == node);

    public bool MaySend(NodeRecord node) => SentBy(node.Id) < slots * Math.Max(1, node.Disks.Count);

    public bool MayReceive(uint node, string disk) =>
        _taken.Count(slot => slot.Sender is not null && slot.Node == node && slot.Disk == disk) < slots;

    public bool IsIdle(ReplicaRecord replica) => !_taken.Exists(slot => replica.IsOn(slot.Node, slot.Disk));
}
