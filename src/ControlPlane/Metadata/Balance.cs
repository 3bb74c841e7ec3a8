namespace Ublk.ControlPlane.Metadata;

/// <summary>A planned move of a replica to another disk.</summary>
/// <param name="Replica">The replica to replace.</param>
/// <param name="To">The node of its replacement.</param>
/// <param name="SizeBytes">The most space it can use.</param>
internal readonly record struct ReplicaMove(string Volume, uint Replica, uint From, uint To, long SizeBytes)
{
    public required string FromDisk { get; init; }

    public required string ToDisk { get; init; }

    /// <summary>Whether it takes the replica from the node to which the volume is attached.</summary>
    public bool LeavesHost { get; init; }
}

/// <summary>Plans replica moves that even out the promised shares of the disks' room.</summary>
internal static class Balance
{
    // A move must gain this factor. It exceeds what placement counts as equal, so that balancing does not
    // undo that choice.
    private const double WorthACopy = 1.1;

    /// <summary>
    /// Finds the moves, from the fullest disk first. Each move leaves the target with a lower share than the
    /// source had before, and never reduces a volume's number of failure domains. A host's own replica moves
    /// only when no other can, because its reads then cross the network.
    /// </summary>
    public static IReadOnlyList<ReplicaMove> Plan(ClusterState state, IReadOnlyList<NodeCapacity> rooms)
    {
        var loads = NodeLoad
            .Of(state, rooms.Where(
                room => room.Obstacle is null && state.Node(room.Node)?.TakesData == true))
            .ToDictionary(load => (load.Node, load.Room.Disk));
        List<VolumeRecord> volumes = [.. state.Volumes.Where(volume =>
            volume is { Standing: VolumeStanding.Ready, Configuration.Next: null, Wanted: null })];
        HashSet<string> encrypted = [.. volumes
            .Where(one => DiskChoice.StaysEncrypted(rooms, one)).Select(one => one.Name)];
        var moves = new List<ReplicaMove>();
        while ((Best(state, volumes, loads, encrypted, mayLeaveHost: false) ??
            Best(state, volumes, loads, encrypted, mayLeaveHost: true)) is { } move)
        {
            moves.Add(move);
            loads[(move.From, move.FromDisk)] = loads[(move.From, move.FromDisk)].Without(move.SizeBytes);
            loads[(move.To, move.ToDisk)] = loads[(move.To, move.ToDisk)].With(move.SizeBytes);

            // At most one move per volume in a plan: the move changes the volume's placement.
            volumes.RemoveAll(volume => volume.Name == move.Volume);
        }

        return moves;
    }

    private static ReplicaMove? Best(
        ClusterState state, List<VolumeRecord> volumes, Dictionary<(uint, string), NodeLoad> loads,
        HashSet<string> encrypted, bool mayLeaveHost)
    {
        foreach (NodeLoad from in loads.Values.OrderByDescending(one => one.Share).ThenBy(one => one.Node))
        {
            // The largest replica first: small ones can even out what is left.
            foreach (VolumeRecord volume in volumes.Where(one => one.Replicas.Any(IsThere))
                .OrderByDescending(one => one.Configuration.SizeBytes)
                .ThenBy(one => one.Name, StringComparer.Ordinal))
            {
                ReplicaRecord replica = volume.Replicas.First(IsThere);
                long size = volume.Configuration.SizeBytes;
                NodeLoad[] targets = [.. loads.Values.Select(to => to.With(size)).Where(to =>
                    to.LeftBytes >= 0 && to.Share * WorthACopy < from.Share &&
                    (to.Room.IsEncrypted == true || !encrypted.Contains(volume.Name)) &&
                    (mayLeaveHost || !LeavesHost(volume, replica, to.Room)) &&
                    IsPossible(state, volume, replica, to.Room))];
                if (targets.Length > 0)
                {
                    NodeCapacity to = Placement.Lightest(targets).Room;
                    return new ReplicaMove(volume.Name, replica.Id, from.Node, to.Node, size)
                    {
                        FromDisk = from.Room.Disk, ToDisk = to.Disk,
                        LeavesHost = LeavesHost(volume, replica, to),
                    };
                }
            }

            bool IsThere(ReplicaRecord replica) => replica.IsOn(from.Node, from.Room.Disk);
        }

        return null;
    }

    private static bool LeavesHost(VolumeRecord volume, ReplicaRecord replica, NodeCapacity to) =>
        volume.Attachment is { IsTemporary: false } host && host.Node == replica.Node && to.Node != host.Node;

    private static bool IsPossible(
        ClusterState state, VolumeRecord volume, ReplicaRecord replica, NodeCapacity to) =>
        DiskRecord.Suits(to.Class, volume.Policies.Class) && !replica.IsOn(to.Node, to.Disk) &&
        volume.Replicas.All(one => one == replica || one.Node != to.Node) &&
        Placement.KeepsDomains(state, volume, replica, to.Node) &&
        (to.Node == replica.Node || !volume.IsFollowedBy(replica));
}
