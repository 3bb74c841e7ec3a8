using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>How replicas are spread over failure domains.</summary>
internal enum DomainSpread
{
    /// <summary>Over as many failure domains as there are.</summary>
    Prefer,
    /// <summary>Each replica needs its own domain, or placement fails.</summary>
    Require,
}

/// <summary>
/// Places replicas: unused domains first, then the lowest promised share of a node's room, then the fewest
/// replicas and attachments.
/// </summary>
internal static class Placement
{
    // Shares within this factor count as equal, since equal disks never have exactly the same free space.
    private const double Alike = 1.05;

    /// <summary>Chooses nodes for new replicas.</summary>
    /// <param name="rooms">One for each node that answers (<see cref="DiskChoice.Best"/>).</param>
    /// <param name="taken">Nodes that have a replica of the volume already.</param>
    /// <param name="count">Replicas to place, 1 or more.</param>
    /// <param name="sizeBytes">The most space that each replica can use.</param>
    /// <param name="nodes">The nodes, in order of choice; empty on failure.</param>
    /// <param name="preferred">A node that is chosen first, if it can take a replica.</param>
    /// <param name="leastDegraded">The nodes that --allow-degraded needs; null if it is no option.</param>
    /// <returns>An error message with the reason for each node; null on success.</returns>
    public static string? Choose(
        ClusterState state, IReadOnlyList<NodeCapacity> rooms, IReadOnlyList<uint> taken, int count,
        long sizeBytes, DomainSpread spread, out IReadOnlyList<uint> nodes, uint? preferred = null,
        int? leastDegraded = null)
    {
        var chosen = new List<uint>();
        var domains = taken.Select(node => DomainOf(state, node)).ToHashSet(StringComparer.Ordinal);
        List<NodeLoad> fit = [.. NodeLoad
            .Of(state, rooms.Where(room => ProblemOf(state, room, taken, sizeBytes) is null))
            .Select(load => load.With(sizeBytes))];
        while (chosen.Count < count && fit.Count > 0)
        {
            List<NodeLoad> apart = fit.FindAll(load => !domains.Contains(DomainOf(state, load.Node)));
            if (spread == DomainSpread.Require && apart.Count == 0)
            {
                break;
            }

            List<NodeLoad> choice = fit.FindAll(load => load.Node == preferred);
            if (choice.Count != 1)
            {
                choice = apart.Count > 0 ? apart : fit;
            }

            NodeLoad best = Lightest(choice);
            fit.Remove(best);
            chosen.Add(best.Node);
            domains.Add(DomainOf(state, best.Node));
        }

        nodes = chosen.Count == count ? chosen : [];
        return chosen.Count == count ? null
            : $"{(count == 1 ? "a replica" : $"{count} replicas")} of {Sizes.Format(sizeBytes)} cannot be " +
            $"placed, because {Takers(state, chosen)} can take one" +
            string.Concat(state.Nodes
                .Where(node => node.Standing != NodeStanding.Removed && !chosen.Contains(node.Id))
                .Select((node, at) => $"{(at == 0 ? ':' : ';')} node {node.Name} {WhyNot(node)}")) +
            ". To fix this, " + (RoomRemedyFor(
                state, [.. rooms.Where(room => OtherProblemOf(state, room, taken) is null)], count, sizeBytes)
                ?? "make another node able to take one, or add a node" + WithFewer());

        string WithFewer()
        {
            if (chosen.Count >= leastDegraded && count <= GoalRules.NodesOf(state))
            {
                return $"; or begin with {Phrase.Count(chosen.Count, "replica")} by giving " +
                    "--allow-degraded, and the cluster adds the rest when it can";
            }

            return chosen.Count > 0 ? $"; or ask for fewer with --replicas {taken.Count + chosen.Count}" : "";
        }

        string WhyNot(NodeRecord node)
        {
            if (node.IsWitness)
            {
                return "is a witness";
            }

            if (rooms.All(room => room.Node != node.Id))
            {
                return "does not answer";
            }

            return ProblemOf(state, rooms.First(room => room.Node == node.Id), taken, sizeBytes) ??
                $"is in failure domain '{DomainOf(state, node.Id)}', which has a replica already";
        }
    }

    /// <summary>Like <see cref="Choose"/>, for a request that fails without its nodes.</summary>
    /// <param name="least">As few nodes as will do, if there are not <paramref name="count"/>.</param>
    /// <exception cref="CommandException">Too few nodes can take a replica.</exception>
    public static IReadOnlyList<uint> Require(
        ClusterState state, IReadOnlyList<NodeCapacity> rooms, IReadOnlyList<uint> taken, int count,
        int least, long sizeBytes, DomainSpread spread, uint? preferred = null, int? leastDegraded = null)
    {
        for (; ; count--)
        {
            string? problem = Choose(
                state, rooms, taken, count, sizeBytes, spread, out IReadOnlyList<uint> nodes, preferred,
                leastDegraded);
            if (problem is null)
            {
                return nodes;
            }

            if (count <= least)
            {
                NodeCapacity[] able = [.. rooms.Where(room => OtherProblemOf(state, room, taken) is null)];
                throw new CommandException(ExitCode.Failure, problem)
                {
                    Reason = RoomRemedyFor(state, able, count, sizeBytes) is null ? Reasons.TooFewNodes
                        : Reasons.NoSpace,
                };
            }
        }
    }

    /// <summary>The node that should get a replica.</summary>
    /// <param name="loads">One or more nodes, each as it would be with that replica.</param>
    public static NodeLoad Lightest(IReadOnlyList<NodeLoad> loads)
    {
        double limit = loads.Min(load => load.Share) * Alike;
        return loads.Where(load => load.Share <= limit)
            .OrderBy(load => load.Replicas).ThenBy(load => load.Attachments).ThenBy(load => load.Node)
            .First();
    }

    /// <summary>A node's failure domain; a node without one forms its own.</summary>
    public static string DomainOf(ClusterState state, uint node) =>
        state.Node(node) is { Domain.Length: > 0 } known ? known.Domain : $"node {node}";

    /// <summary>Whether a volume keeps its number of failure domains if a replica moves to a node.</summary>
    public static bool KeepsDomains(ClusterState state, VolumeRecord volume, ReplicaRecord replica, uint to)
    {
        int DomainsWith(uint node) => volume.Replicas.Where(one => one != replica).Select(one => one.Node)
            .Append(node).Select(one => DomainOf(state, one)).Distinct(StringComparer.Ordinal).Count();
        return DomainsWith(to) >= DomainsWith(replica.Node);
    }

    private static string? ProblemOf(
        ClusterState state, NodeCapacity room, IReadOnlyList<uint> taken, long sizeBytes) =>
        OtherProblemOf(state, room, taken) ?? room.ProblemOf(sizeBytes, state.Overcommit);

    private static string? OtherProblemOf(ClusterState state, NodeCapacity room, IReadOnlyList<uint> taken)
    {
        if (state.Node(room.Node) is not { } node)
        {
            return "is not a cluster member";
        }

        if (node.IsWitness)
        {
            return "is a witness";
        }

        if (node.Maintenance is not null)
        {
            return "is in maintenance";
        }

        if (node.Standing != NodeStanding.Active)
        {
            return $"is {node.Standing.ToString().ToLowerInvariant()}";
        }

        return taken.Contains(node.Id) ? "has a replica already" : room.Obstacle;
    }

    private static string Takers(ClusterState state, List<uint> nodes) => nodes.Count == 0 ? "no node"
        : $"only node{(nodes.Count == 1 ? "" : "s")} " +
        Phrase.And(nodes.Order().Select(node => state.Node(node)!.Name));

    // Gives advice only if more space would help.
    private static string? RoomRemedyFor(
        ClusterState state, NodeCapacity[] rooms, int count, long sizeBytes) =>
        rooms.Length < count || rooms.Count(room => room.LeftBytes(state.Overcommit) >= sizeBytes) >= count
            ? null
            : NodeCapacity.Remedy(rooms.Select(room => room.OvercommitFor(sizeBytes))
                .OrderBy(factor => factor ?? double.MaxValue).ElementAt(count - 1));
}
