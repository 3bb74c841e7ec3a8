namespace Ublk.Node.Metadata;

/// <summary>A planned move of a replica to another node.</summary>
/// <param name="Volume">Name of the volume.</param>
/// <param name="Replica">The replica to replace.</param>
/// <param name="From">Its node.</param>
/// <param name="To">The node of its replacement.</param>
/// <param name="SizeBytes">The most space it can use.</param>
internal readonly record struct ReplicaMove(string Volume, uint Replica, uint From, uint To, long SizeBytes);

/// <summary>Plans replica moves that even out the free space of nodes.</summary>
internal static class Balance
{
    // Two nodes are balanced if their free space differs by at most their total divided by this.
    private const int AlikePart = 10;

    /// <summary>
    /// Finds the moves, best first. Each move leaves the target with more free space than the source had
    /// before, and never reduces a volume's number of failure domains.
    /// </summary>
    /// <param name="state">The cluster.</param>
    /// <param name="rooms">The reachable nodes and their free space.</param>
    public static IReadOnlyList<ReplicaMove> Plan(ClusterState state, IReadOnlyList<NodeRoom> rooms)
    {
        var free = rooms.Where(room => state.Node(room.Node)?.Standing == NodeStanding.Active)
            .ToDictionary(room => room.Node, room => room.LeftBytes(state.Overcommit));
        List<VolumeRecord> volumes = [.. state.Volumes.Where(volume =>
            volume.Standing == VolumeStanding.Ready && volume.Configuration.Next is null)];
        var moves = new List<ReplicaMove>();
        while (Best(state, volumes, free) is { } move)
        {
            moves.Add(move);
            free[move.From] += move.SizeBytes;
            free[move.To] -= move.SizeBytes;

            // At most one move per volume in a plan: the move changes the volume's placement.
            volumes.RemoveAll(volume => volume.Name == move.Volume);
        }

        return moves;
    }

    private static ReplicaMove? Best(
        ClusterState state, List<VolumeRecord> volumes, Dictionary<uint, long> free)
    {
        IEnumerable<ReplicaMove> possible =
            from volume in volumes
            from replica in volume.Replicas
            where free.ContainsKey(replica.Node)
            from to in free.Keys
            where free[to] >= volume.Configuration.SizeBytes && IsPossible(state, volume, replica, to)
            select new ReplicaMove(
                volume.Name, replica.Id, replica.Node, to, volume.Configuration.SizeBytes);
        return possible.Where(move => GainOf(move, free) > 0)
            .OrderByDescending(move => GainOf(move, free))
            .ThenByDescending(move => free[move.To] - free[move.From])
            .ThenBy(move => move.Volume, StringComparer.Ordinal).ThenBy(move => move.Replica)
            .ThenBy(move => move.To)
            .Cast<ReplicaMove?>().FirstOrDefault();
    }

    private static bool IsPossible(ClusterState state, VolumeRecord volume, ReplicaRecord replica, uint to)
    {
        uint[] others = [.. volume.Replicas.Where(one => one != replica).Select(one => one.Node)];
        return to != replica.Node && !others.Contains(to) &&
            Domains(state, others.Append(to)) >= Domains(state, others.Append(replica.Node));
    }

    private static int Domains(ClusterState state, IEnumerable<uint> nodes) =>
        nodes.Select(node => Placement.DomainOf(state, node)).Distinct(StringComparer.Ordinal).Count();

    // How much the move narrows the gap in free space; 0 if it is not worth a copy.
    private static long GainOf(in ReplicaMove move, Dictionary<uint, long> free)
    {
        long apart = free[move.To] - free[move.From];
        bool isWorthIt = move.SizeBytes < apart && apart > (free[move.To] + free[move.From]) / AlikePart;
        return isWorthIt ? apart - Math.Abs(apart - 2 * move.SizeBytes) : 0;
    }
}
