using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>What would stop without a node.</summary>
/// <param name="IsUnavoidable">Whether it would stop even if all other nodes were well.</param>
/// <param name="Volume">The volume; null for the metadata and for a migration.</param>
internal sealed record Stop(Obstacle Obstacle, bool IsUnavoidable, VolumeSituation? Volume = null);

/// <summary>
/// Finds what a planned absence of a node would stop. Other nodes in maintenance count as absent, because
/// they may go at any moment. Pure.
/// </summary>
internal sealed class NodeAbsence(IReadOnlyList<NodeView> nodes, IReadOnlyList<VolumeSituation> volumes)
{
    private readonly ILookup<string, VolumeSituation> _attached = volumes
        .Where(volume => volume.AttachedNode is not null)
        .SelectMany(volume => volume.Nodes.Select(node => (node.Name, Volume: volume)))
        .ToLookup(use => use.Name, use => use.Volume, StringComparer.Ordinal);

    private readonly VolumeSituation[] _shared = [.. volumes.Where(s => s.Facts.Record.Sharing is not null)];

    /// <summary>The attached volumes that a node serves or stores.</summary>
    public IEnumerable<VolumeSituation> VolumesOf(NodeView node) => _attached[node.Name];

    /// <summary>What would stop, if the node's own volumes were attached elsewhere.</summary>
    public IEnumerable<Stop> StopsWithout(NodeView node) => VolumesOf(node)
        .Where(volume => !CanExclude(volume, node))
        .Select(volume => StopOf(volume, node) ?? StopOfWriter(volume, node) ?? StopOfLinks(volume, node))
        .Prepend(StopOfMetadata(node)).OfType<Stop>()
        .Concat(_shared.Where(s => s.Facts.Record.AttachmentOn(node.Id) is not null).Select(s => new Stop(
            new Obstacle("migration", $"the live migration that shares volume {s.Volume} would break",
                OperatorCommand.Explain(s.Volume).Line),
            IsUnavoidable: false)));

    /// <summary>Whether a volume's writer could go on by excluding the replica on a node.</summary>
    public static bool CanExclude(VolumeSituation s, NodeView node) => WriterNeeds.CanExcludeOthers(
        s.Facts.Record, replica => replica.Node != node.Id && s.Replicas.Any(
            one => one.Id == replica.Id && one is { IsInSync: true, NodeView.MaintenanceSince: null }));

    private Stop? StopOfMetadata(NodeView node)
    {
        NodeView[] voters = [.. nodes.Where(one => one.IsVoter)];
        NodeView[] away =
            [.. voters.Where(one => one.Id != node.Id && (!one.Votes() || one.MaintenanceSince is not null))];
        NodeView[] left = [.. voters.Where(one => one.Id != node.Id).Except(away)];
        if (!node.IsVoter || BrokenLinks.LeaveMajority(left, voters.Length))
        {
            return null;
        }

        bool isGrowing = voters.Length == 2 &&
            nodes.Count(one => one.IsVoter || one.IsReachable) >= VoterPlan.Three;
        string[] faults =
            [.. away.Select(one => $"node {one.Name} {WhyAway(one)}"), .. BrokenLinks.Among(left)];
        string why;
        if (faults.Length > 0)
        {
            why = Phrase.And(faults);
        }
        else if (isGrowing)
        {
            why = "it does not have three voters yet";
        }
        else
        {
            why = "the cluster needs three nodes to survive the loss of a voter";
        }

        return new Stop(
            new Obstacle("majority", $"the metadata would lose its majority: {why}",
                OperatorCommand.ListNodes.Line),
            IsUnavoidable: faults.Length == 0 && !isGrowing);
    }

    private static string WhyAway(NodeView voter) => voter switch
    {
        { MaintenanceSince: not null } => "is in maintenance",
        { LogProblem: not null } => "has no working log",
        _ => "does not answer",
    };

    private Stop? StopOf(VolumeSituation s, NodeView node)
    {
        foreach (GroupStanding group in s.Groups.Where(
            group => group.Members.Any(replica => replica.Node == node.Name)))
        {
            ReplicaStanding[] others = [.. group.Members.Where(replica => replica.Node != node.Name)];
            ReplicaStanding[] away =
                [.. others.Where(one => !one.IsInSync || one.NodeView?.MaintenanceSince is not null)];
            if (others.Length - away.Length < group.WriteQuorum)
            {
                away = [.. away, .. s.Replicas.Where(one => s.Facts.Record.IsExcluded(one.Id))];
                string why = away.Length == 0
                    ? $"each write needs all its replicas{WayOutOf(s, others)}"
                    : Phrase.And(away.Select(one => $"{one.Label} {WhyAway(one)}"));
                return new Stop(
                    new Obstacle("quorum", $"volume {s.Volume} would lose its quorum: {why}",
                        OperatorCommand.Explain(s.Volume).Line),
                    IsUnavoidable: away.Length == 0, s);
            }
        }

        return null;
    }

    private static string WhyAway(ReplicaStanding replica)
    {
        if (replica.NodeView?.MaintenanceSince is not null)
        {
            return "is in maintenance";
        }

        return replica.Decides ? "is not in sync" : "does not vote again yet";
    }

    private string WayOutOf(VolumeSituation s, ReplicaStanding[] others)
    {
        if (others.Length == 0 || !nodes.Any(one => one.IsWitness))
        {
            return "";
        }

        if (s.Facts.Record.IsLatched)
        {
            return ", until they have been in sync together";
        }

        return $" ('qublk volume set {s.Volume} --degrade auto' lets it go on with fewer)";
    }

    // The writer's reports tell what it reaches itself, but nothing of the node that gets the volume next.
    private Stop? StopOfLinks(VolumeSituation s, NodeView node)
    {
        if (s.AttachedNode != node.Name)
        {
            return null;
        }

        NodeView[] hosts = [.. nodes.Where(one => one.Id != node.Id && one.TakesWork())];
        string[] staying =
        [
            .. s.Deciding.Where(one => one is { IsInSync: true, NodeView.MaintenanceSince: null } &&
                one.Node != node.Name).Select(one => one.Node),
        ];
        bool CanWrite(NodeView host) => s.Groups.All(group => group.WriteQuorum <= group.Members.Count(
            one => staying.Contains(one.Node, StringComparer.Ordinal) && host.Reaches(one.Node)));
        if (hosts.Any(CanWrite) || BrokenLinks.Between(hosts, staying).ToArray() is not [_, ..] links)
        {
            return null;
        }

        return new Stop(
            new Obstacle("quorum", $"volume {s.Volume} would lose its quorum: {Phrase.And(links)}",
                OperatorCommand.Explain(s.Volume).Line),
            IsUnavoidable: false, s);
    }

    // The next writer needs more replicas than the present one if W is less than a majority.
    private static Stop? StopOfWriter(VolumeSituation s, NodeView node)
    {
        foreach (GroupStanding group in s.Groups.Where(_ => s.AttachedNode == node.Name))
        {
            ReplicaStanding[] away =
            [
                .. group.Members.Where(one =>
                    !one.CanAnswer || (one.Node != node.Name && one.NodeView?.MaintenanceSince is not null)),
            ];
            if (group.Replicas - away.Length < group.PromiseQuorum)
            {
                return new Stop(
                    new Obstacle("quorum", $"volume {s.Volume} could not be served again: that takes " +
                        $"{group.PromiseQuorum} replicas, and {group.Replicas - away.Length} would answer",
                        OperatorCommand.Explain(s.Volume).Line),
                    IsUnavoidable: false, s);
            }
        }

        return null;
    }
}
