using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Replicas on nodes or disks that they should leave, or in a shared failure domain.</summary>
internal static class PlacementCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Domains, Draining, Misplaced, Cordoned];

    private static IEnumerable<Finding> Draining(VolumeSituation s) => Of(s, NodeStanding.Draining).Select(
        replica => Findings.Of(FindingCode.NodeDraining, Severity.Note,
            $"{replica.Label} of volume {s.Volume} will be moved: node {replica.Node} is being drained. " +
            "The replica stays in use until its replacement is in sync. " + (s.HasSpareNode
                ? "If the drain was interrupted, run it again."
                : "No other node can take it: add a node to the cluster, then drain again."),
            DrainCommand(s, replica)));

    private static Advice DrainCommand(VolumeSituation s, ReplicaStanding replica)
    {
        if (!s.IsCurrent)
        {
            return OperatorCommand.Status;
        }

        return s.HasSpareNode ? OperatorCommand.Drain(replica.Node) : OperatorCommand.CreateToken;
    }

    private static IEnumerable<Finding> Misplaced(VolumeSituation s) =>
        from replica in s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? [] : s.Replicas
        let wanted = s.Facts.Record.Policies.Class
        where replica.Disk is { } disk && (disk.IsDraining || !DiskRecord.Suits(disk.Class, wanted))
        select Findings.Of(FindingCode.Misplaced, Severity.Note,
            $"replica {replica.Id} of volume {s.Volume} should leave {replica.Disk!.Title()}, which " +
            (replica.Disk.IsDraining ? "is being drained. " : $"is not of class {wanted}. ") +
            HowItMoves(s, replica),
            OperatorCommand.ListDisks);

    private static string HowItMoves(VolumeSituation s, ReplicaStanding replica)
    {
        if (!s.HasPlaceFor(replica))
        {
            return "No other disk can take it: add one.";
        }

        if (replica.Disk!.IsDraining)
        {
            return "If the drain has failed or was refused, run it again.";
        }

        return "The cluster moves it when all replicas are in sync.";
    }

    private static IEnumerable<Finding> Cordoned(VolumeSituation s) => Of(s, NodeStanding.Cordoned).Select(
        replica => Findings.Of(FindingCode.NodeCordoned, Severity.Note,
            $"{replica.Label} of volume {s.Volume} is on a cordoned node: it stays in use, but node " +
            $"{replica.Node} gets no new replicas.", OperatorCommand.ShowNode(replica.Node)));

    private static IEnumerable<Finding> Domains(VolumeSituation s)
    {
        if (s.Phase is VolumePhase.Creating or VolumePhase.Deleting || s.Groups.Count > 1)
        {
            yield break;
        }

        GroupStanding group = s.Groups[0];
        IEnumerable<IGrouping<string, ReplicaStanding>> shared = group.Members
            .Where(replica => replica.NodeView is { Domain.Length: > 0, Standing: not NodeStanding.Removed })
            .GroupBy(replica => replica.NodeView!.Domain, StringComparer.Ordinal)
            .Where(domain => domain.DistinctBy(replica => replica.Node, StringComparer.Ordinal).Count() > 1);
        foreach (IGrouping<string, ReplicaStanding> domain in shared)
        {
            int left = group.Replicas - domain.Count();
            bool isEnough = left >= group.PromiseQuorum;
            ReplicaStanding last = domain.Last();
            string? better = s.NodeForReplica(node => group.Members.All(
                replica => replica.NodeView?.Domain != node.Domain || node.Domain.Length == 0));
            bool canMove = better is not null && last.IsInSync && s.ReplacementOf(last) == Replacement.Safe;
            string mend;
            if (canMove)
            {
                mend = $" Node {better} is in another domain and could hold replica {last.Id}.";
            }
            else if (better is not null)
            {
                mend = $" Node {better} is in another domain; first make sure that all " +
                    "replicas are in sync.";
            }
            else
            {
                mend = " No node in another domain can take a replica now.";
            }

            yield return Findings.Of(FindingCode.SharedDomain, isEnough ? Severity.Note : Severity.Warning,
                $"{Phrase.And(domain.Select(replica => replica.Label))} of volume {s.Volume} are in one " +
                $"failure domain, {domain.Key}: if it fails, {left} of {group.Replicas} replicas are left, " +
                "and " +
                (isEnough ? "that is enough."
                    : $"{group.PromiseQuorum} are needed to write or to attach.") + mend,
                canMove ? OperatorCommand.Replace(s.Volume, last.Id, better) : OperatorCommand.ListNodes);
        }
    }

    private static IEnumerable<ReplicaStanding> Of(VolumeSituation s, NodeStanding standing) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? []
        : s.Replicas.Where(replica => replica.NodeView?.Standing == standing &&
            (standing == NodeStanding.Draining || replica.NodeView.MaintenanceSince is null));
}
