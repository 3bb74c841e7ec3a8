using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Chooses among the disks of a node. <see cref="Placement"/> then chooses among the nodes, each with its
/// best disk.
/// </summary>
/// <param name="rooms">The disks of the nodes that answer.</param>
/// <param name="diskClass">The class that the volume asks for; null for any.</param>
internal sealed class DiskChoice(
    ClusterState state, IReadOnlyList<NodeCapacity> rooms, long sizeBytes, string? diskClass)
{
    /// <summary>The best disk of each node; if none will do, the one that comes closest.</summary>
    public IReadOnlyList<NodeCapacity> Best =>
        field ??= [.. rooms.GroupBy(room => room.Node).Select(disks => BestOf([.. disks]))];

    /// <summary>Whether only encrypted disks will do.</summary>
    public bool NeedsEncryption { get; init; }

    public static DiskChoice For(
        ClusterState state, IReadOnlyList<NodeCapacity> rooms, VolumeRecord volume) =>
        new(state, rooms, volume.Configuration.SizeBytes, volume.Policies.Class)
        {
            NeedsEncryption = StaysEncrypted(rooms, volume),
        };

    /// <summary>Whether some of a volume's disks are encrypted, and none is known to be plain.</summary>
    /// <param name="disks">Whether each is encrypted; null if that is unknown.</param>
    public static bool AreEncrypted(IEnumerable<bool?> disks) =>
        disks.Aggregate((bool?)null, (all, one) => all == false ? false : one ?? all) == true;

    public static bool IsEncrypted(IReadOnlyList<NodeCapacity> rooms, VolumeRecord volume) =>
        AreEncrypted(volume.Replicas.Select(replica => EncryptionOf(rooms, replica)));

    /// <summary>
    /// Whether a new volume needs encrypted disks, because most of the nodes that could store it have one. A
    /// few hosts that happen to be encrypted are no choice for the whole cluster.
    /// </summary>
    /// <param name="named">The only nodes that it may use; empty for any.</param>
    public static bool IsEncryptionUsual(
        ClusterState state, IReadOnlyList<NodeCapacity> rooms, string? diskClass, IReadOnlyList<string> named)
    {
        (int encrypted, int plain, int silent) = (0, 0, 0);
        foreach (NodeRecord node in state.Nodes.Where(one =>
            one is { IsWitness: false, Standing: not NodeStanding.Removed } &&
            (named.Count == 0 || named.Contains(one.Name, StringComparer.Ordinal))))
        {
            NodeCapacity[] own = [.. rooms.Where(room => room.Node == node.Id)];
            NodeCapacity[] suitable = Array.FindAll(own, room =>
                node.Disk(room.Disk) is { IsDraining: false } && DiskRecord.Suits(room.Class, diskClass));
            bool hasEncrypted = suitable.Any(room => room.IsEncrypted == true);
            encrypted += hasEncrypted ? 1 : 0;
            plain += suitable.Length > 0 && !hasEncrypted ? 1 : 0;
            silent += own is [] && node.Disks.Any(
                disk => !disk.IsDraining && DiskRecord.Suits(disk.Class, diskClass)) ? 1 : 0;
        }

        // The nodes that do not answer may be the encrypted ones.
        return !IsPlainClass(diskClass) && encrypted > 0 && encrypted + silent > plain;
    }

    /// <summary>Whether new replicas of a volume need encrypted disks.</summary>
    public static bool StaysEncrypted(IReadOnlyList<NodeCapacity> rooms, VolumeRecord volume) =>
        IsEncrypted(rooms, volume) && !IsPlainClass(volume.Policies.Class);

    /// <summary>Whether a class is a choice against encryption. Others may be plain by oversight.</summary>
    public static bool IsPlainClass(string? diskClass) =>
        diskClass?.StartsWith("plain", StringComparison.Ordinal) == true;

    /// <summary>Whether a replica lies on a disk that is not of its volume's class.</summary>
    public static bool HasWrongClass(ClusterState state, VolumeRecord volume, ReplicaRecord replica) =>
        state.Node(replica.Node)?.Disk(replica.Disk) is { } disk &&
        !DiskRecord.Suits(disk.Class, volume.Policies.Class);

    /// <summary>The disk of a chosen or named node. The node itself refuses if it lacks room.</summary>
    /// <param name="leaving">The replica that the new one replaces; null for none.</param>
    /// <exception cref="CommandException">None of its disks will do.</exception>
    public string On(uint node, ReplicaRecord? leaving = null)
    {
        if (diskClass is null && !NeedsEncryption && state.Node(node)?.StoredDisks is null)
        {
            return DiskRecord.FirstName;
        }

        NodeCapacity? room = BestOn(node, leaving);
        string? problem = room?.Obstacle;
        if (room is null)
        {
            problem = rooms.Any(one => one.Node == node) ? "has no other disk" : "does not answer";
        }

        return problem is null ? room!.Value.Disk : throw new CommandException(ExitCode.Failure,
            $"node {state.Node(node)?.Name} cannot take the replica: it {problem}",
            "see 'qublk disk list'")
        {
            Reason = Reasons.TooFewNodes,
        };
    }

    /// <summary>Whether another disk of a replica's node can take its place.</summary>
    public bool HasRoomBeside(VolumeRecord volume, ReplicaRecord leaving) =>
        BestOn(leaving.Node, leaving) is { } room && Placement.Choose(
            state, [room], [.. volume.Replicas.Where(one => one != leaving).Select(one => one.Node)], 1,
            sizeBytes, DomainSpread.Prefer, out _) is null;

    // A loop, because each view of each volume asks.
    private static bool? EncryptionOf(IReadOnlyList<NodeCapacity> rooms, ReplicaRecord replica)
    {
        for (int at = 0; at < rooms.Count; at++)
        {
            if (replica.IsOn(rooms[at].Node, rooms[at].Disk))
            {
                return rooms[at].IsEncrypted;
            }
        }

        return null;
    }

    private NodeCapacity? BestOn(uint node, ReplicaRecord? leaving) =>
        rooms.Where(room => room.Node == node && leaving?.IsOn(node, room.Disk) != true).ToArray()
            is [_, ..] disks ? BestOf(disks) : null;

    private NodeCapacity BestOf(NodeCapacity[] disks)
    {
        NodeCapacity[] ofClass = Array.FindAll(disks, disk => DiskRecord.Suits(disk.Class, diskClass));
        if (ofClass.Length == 0)
        {
            return disks[0] with { Refusal = $"has no disk of class {diskClass}" };
        }

        ofClass = Array.FindAll(ofClass, disk => !NeedsEncryption || disk.IsEncrypted == true);
        if (ofClass.Length == 0)
        {
            return disks[0] with
            {
                Refusal = "has no encrypted disk, which the volume needs unless its class is 'plain'",
            };
        }

        NodeCapacity[] fit = Array.FindAll(
            ofClass, disk => disk.Obstacle is null && disk.LeftBytes(state.Overcommit) >= sizeBytes);
        if (fit.Length > 1)
        {
            return Placement.Lightest([.. NodeLoad.Of(state, fit).Select(load => load.With(sizeBytes))]).Room;
        }

        return ofClass.OrderBy(disk => disk.Obstacle is not null)
            .ThenByDescending(disk => disk.LeftBytes(state.Overcommit)).First();
    }
}
