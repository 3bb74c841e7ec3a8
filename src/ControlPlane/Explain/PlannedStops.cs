using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>What would stop without a node.</summary>
/// <param name="IsUnavoidable">Whether it would stop even if all other nodes were well.</param>
/// <param name="Volume">The volume; null for the metadata and for a migration.</param>
internal sealed record Stop(Obstacle Obstacle, bool IsUnavoidable, VolumeSituation? Volume = null);

/// <summary>Words what a planned <see cref="Absence"/> of a node would stop. Pure.</summary>
internal sealed class PlannedStops(IReadOnlyList<NodeView> nodes, IReadOnlyList<VolumeSituation> volumes)
{
    private readonly ILookup<string, VolumeSituation> _attached = volumes
        .Where(volume => volume.AttachedNode is not null)
        .SelectMany(volume => volume.Nodes.Select(node => (node.Name, Volume: volume)))
        .ToLookup(use => use.Name, use => use.Volume, StringComparer.Ordinal);

    private readonly VolumeSituation[] _shared = [.. volumes.Where(s => s.Facts.Record.Sharing is not null)];

    /// <summary>The attached volumes that a node serves or stores.</summary>
    public IEnumerable<VolumeSituation> VolumesOf(NodeView node) => _attached[node.Name];

    /// <summary>What would stop, if the node's own volumes were attached elsewhere.</summary>
    public IEnumerable<Stop> Without(NodeView node)
    {
        var absence = Absence.Planned(nodes, node.Name);
        if (absence.OfMetadata() is { } majority)
        {
            yield return StopOf(majority);
        }

        foreach (VolumeSituation s in VolumesOf(node))
        {
            if (absence.Of(s.Quorum) is { } loss)
            {
                var obstacle = new Obstacle("quorum", $"volume {s.Volume} {Describe(s, loss)}",
                    OperatorCommand.Explain(s.Volume).Line);
                yield return new Stop(obstacle, loss.IsUnavoidable, s);
            }
        }

        foreach (VolumeSituation s in _shared.Where(s => s.Facts.Record.AttachmentOn(node.Id) is not null))
        {
            yield return new Stop(
                new Obstacle("migration", $"the live migration that shares volume {s.Volume} would break",
                    OperatorCommand.Explain(s.Volume).Line),
                IsUnavoidable: false);
        }
    }

    private static string WhyAway(NodeView voter) => voter switch
    {
        { MaintenanceSince: not null } => "is in maintenance",
        { LogProblem: not null } => "has no working log",
        { IsCatchingUp: true } => "has not caught up with the leader",
        _ => "does not answer",
    };

    private static string WhyAway(ReplicaStanding replica)
    {
        if (replica.NodeView?.MaintenanceSince is not null)
        {
            return "is in maintenance";
        }

        if (replica is { IsInSync: true, Decides: true })
        {
            return "lies on a disk that has failed";
        }

        return replica.Decides ? "is not in sync" : "does not vote again yet";
    }

    private Stop StopOf(MajorityLoss loss)
    {
        bool isGrowing = nodes.Count(one => one.IsVoter) == 2 &&
            nodes.Count(one => one.IsVoter || one.IsReachable) >= VoterPlan.Three;
        string why;
        if (!loss.IsUnavoidable)
        {
            why = Phrase.And([.. loss.Away.Select(one => $"node {one.Name} {WhyAway(one)}"), .. loss.Links]);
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
            IsUnavoidable: loss.IsUnavoidable && !isGrowing);
    }

    private string Describe(VolumeSituation s, QuorumLoss loss)
    {
        if (loss.OfNextWriter is var (needed, answering))
        {
            return $"could not be served again: that takes {needed} replicas, and {answering} would answer";
        }

        return "would lose its quorum: " + (loss.IsUnavoidable
            ? $"each write needs all its replicas{WayOutOf(s)}"
            : Phrase.And([.. loss.Away.Select(one => $"{one.Label} {WhyAway(one)}"), .. loss.Links]));
    }

    private string WayOutOf(VolumeSituation s)
    {
        if (s.Deciding.Count() == 1 || !nodes.Any(one => one.IsWitness))
        {
            return "";
        }

        if (s.Facts.Record.IsLatched)
        {
            return ", until they have been in sync together";
        }

        return $" ('qublk volume set {s.Volume} --degrade auto' lets it go on with fewer)";
    }
}
