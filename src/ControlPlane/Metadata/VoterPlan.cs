using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>The kinds of changes to the voters.</summary>
internal enum VoterStepKind
{
    /// <summary>Nothing, or nothing that can be done now.</summary>
    None,
    /// <summary>Two more are added to one.</summary>
    Grow,
    /// <summary>A third voter is added to two, after an interrupted change.</summary>
    Complete,
    /// <summary>
    /// One of two voters is removed after an interrupted change, because it is no longer a member or there is
    /// no third node.
    /// </summary>
    Undo,
    /// <summary>One takes the place of another.</summary>
    Replace,
}

/// <summary>One change to the voters.</summary>
/// <param name="Leaving">Address of the voter to remove; null for none.</param>
/// <param name="Joining">Addresses of the voters to add.</param>
internal sealed record VoterStep(VoterStepKind Kind, string? Leaving, params IReadOnlyList<string> Joining)
{
    /// <summary>No change.</summary>
    public static VoterStep None { get; } = new(VoterStepKind.None, null);
}

/// <summary>
/// Chooses the metadata voters: one in a cluster of one or two nodes, three in a larger one. To minimize
/// changes, a voter stays one until it is removed or absent, its log keeps failing, or it must make way for a
/// witness or for a node with disks. A voter that has lost its log is replaced by itself.
/// </summary>
internal static class VoterPlan
{
    /// <summary>Fewest nodes for three voters.</summary>
    public const int Three = 3;

    /// <summary>The next step.</summary>
    /// <param name="voters">Addresses of the voters.</param>
    /// <param name="self">Address of the one that leads.</param>
    /// <param name="isReachable">Whether a node answers now, by its address.</param>
    public static VoterStep Next(
        ClusterState state, IReadOnlyList<string> voters, string self, Func<string, bool> isReachable,
        VoterWatch watch)
    {
        IReadOnlyList<string> fit = Candidates(state, voters, isReachable, watch);
        string? gone = voters.FirstOrDefault(voter => voter != self && NodeAt(state, voter) is null);
        switch (voters.Count)
        {
            case 1 when fit.Count >= 2:
                return new VoterStep(VoterStepKind.Grow, null, fit[0], fit[1]);
            case 2 when voters.First(voter => voter != self) is var other && isReachable(other) &&
                (gone is not null || state.Nodes.Count(IsStanding) < Three):
                return new VoterStep(VoterStepKind.Undo, other);
            case 2 when fit.Count >= 1:
                return new VoterStep(VoterStepKind.Complete, null, fit[0]);
            case Three when gone is null &&
                voters.FirstOrDefault(voter => watch.HasLostLog(voter) && isReachable(voter)) is { } lost:
                return Replace(lost, lost);
            case Three when fit.Count >= 1:
                string[] followers = [.. voters.Where(voter => voter != self)];
                string? leaving = gone ?? Array.Find(followers, watch.IsFailing) ??
                    Array.Find(followers, voter => watch.IsAbsent(voter) && !isReachable(voter)) ??
                    (IsDue(state, voters, fit[0], watch)
                        ? Least(state, self, followers, isReachable) : null) ??
                    Array.Find(followers, voter => MakesWay(state, voters, voter, fit[0], watch));
                return leaving is null ? VoterStep.None : Replace(leaving, fit[0]);
            default:
                return VoterStep.None;
        }

        // Between the two steps the log depends on the follower that stays.
        VoterStep Replace(string old, string next) =>
            voters.Where(voter => voter != self && voter != old).ToArray() is [var staying] &&
            isReachable(staying) && !watch.HasFault(staying)
                ? new VoterStep(VoterStepKind.Replace, old, next) : VoterStep.None;
    }

    /// <summary>
    /// Addresses of the nodes that can become voters, best first: those that are not doubted, active
    /// nodes, a witness if none votes and otherwise data nodes, those in a failure domain that no voter or
    /// earlier candidate uses, those with a disk, then the lowest number.
    /// </summary>
    /// <param name="isReachable">Whether a node answers now, by its address.</param>
    public static IReadOnlyList<string> Candidates(
        ClusterState state, IReadOnlyList<string> voters, Func<string, bool> isReachable, VoterWatch watch)
    {
        bool hasWitness = HasWitness(state, voters);
        List<NodeRecord> nodes = [.. state.Nodes.Where(IsStanding)];
        HashSet<string> taken = [.. nodes.Where(IsAmong(voters)).Select(DomainOf)];
        List<NodeRecord> left =
            [.. nodes.Where(node => !IsAmong(voters)(node) && isReachable(AddressOf(node)))];
        var chosen = new List<string>();
        while (left.Count > 0)
        {
            NodeRecord best = left.OrderBy(node => watch.IsDoubted(AddressOf(node)))
                .ThenBy(node => node.Standing != NodeStanding.Active)
                .ThenBy(node => node.IsWitness == hasWitness)
                .ThenBy(node => taken.Contains(DomainOf(node))).ThenBy(node => node.Disks.Count == 0)
                .ThenBy(node => node.Id).First();
            _ = left.Remove(best);
            _ = taken.Add(DomainOf(best));
            hasWitness |= best.IsWitness;
            chosen.Add(AddressOf(best));
        }

        return chosen;
    }

    /// <summary>Addresses of all nodes that were not removed.</summary>
    public static IReadOnlyList<string> NodesOf(ClusterState state) =>
        [.. state.Nodes.Where(IsStanding).Select(AddressOf)];

    /// <summary>A node's name among the voters.</summary>
    public static string AddressOf(NodeRecord node) => NodePorts.Normalize(node.Address) ?? node.Address;

    // Whether a candidate is a witness for which a voter should make way.
    private static bool IsDue(
        ClusterState state, IReadOnlyList<string> voters, string candidate, VoterWatch watch) =>
        NodeAt(state, candidate) is { IsWitness: true, Standing: NodeStanding.Active } &&
        !watch.IsDoubted(candidate) && !HasWitness(state, voters);

    // Nodes without disks tend to come and go, so one keeps its vote only for the sake of a failure domain.
    private static bool MakesWay(
        ClusterState state, IReadOnlyList<string> voters, string voter, string candidate, VoterWatch watch) =>
        NodeAt(state, voter) is { Disks.Count: 0 } old && !watch.IsDoubted(candidate) &&
        NodeAt(state, candidate) is { TakesReplicas: true } next && (DomainOf(next) == DomainOf(old) ||
            !state.Nodes.Where(IsAmong(voters)).Any(one => DomainOf(one) == DomainOf(next)));

    // The follower that is missed least.
    private static string Least(
        ClusterState state, string self, string[] followers, Func<string, bool> isReachable) => AddressOf(
        followers.Select(voter => NodeAt(state, voter)!).OrderBy(node => isReachable(AddressOf(node)))
            .ThenBy(node => node.Standing == NodeStanding.Active)
            .ThenBy(node => NodeAt(state, self) is not { } leader || DomainOf(node) != DomainOf(leader))
            .ThenByDescending(node => node.Id).First());

    private static bool HasWitness(ClusterState state, IReadOnlyList<string> voters) =>
        voters.Any(voter => NodeAt(state, voter) is { IsWitness: true });

    private static NodeRecord? NodeAt(ClusterState state, string address) =>
        state.Nodes.FirstOrDefault(node => IsStanding(node) && AddressOf(node) == address);

    private static bool IsStanding(NodeRecord node) => node.IsMember;

    private static Func<NodeRecord, bool> IsAmong(IReadOnlyList<string> voters) =>
        node => voters.Contains(AddressOf(node), StringComparer.Ordinal);

    // A node without a domain forms its own.
    private static string DomainOf(NodeRecord node) =>
        node.Domain.Length > 0 ? node.Domain : $"node {node.Id}";
}
