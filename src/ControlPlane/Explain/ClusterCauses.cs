using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Explain;

/// <summary>What is wrong with the cluster's metadata, and with the nodes that the volume is on.</summary>
internal static class ClusterCauses
{
    private static readonly TimeSpan s_soon = TimeSpan.FromDays(14);

    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [NoLeader, VoterFailed, Lagging, Links, Duplicated, CertificateExpired, CertificateNotRenewed,
            CertificateExpires, DiskUnwritable, DiskNearlyFull, AtRisk, DiskShort, Unseen, Versions, Orphans];

    private static IEnumerable<Finding> NoLeader(VolumeSituation s)
    {
        if (!s.Facts.MetadataAnswer)
        {
            List<NodeView> silent = [.. s.Voters.Where(node => !node.IsReachable)];
            int needed = QuorumRule.MajorityOf(s.Voters.Count);
            string cause = s.Voters.Count(node => node.Votes()) < needed ? "too few voters have a running log"
                : $"node {s.Facts.AskedNode} cannot reach a leader";
            string who = silent.Count == 0 ? cause
                : $"{needed} of {s.Voters.Count} metadata voters must answer; unreachable: " +
                $"{Phrase.And(silent.Select(NodeTitle.Of))}";
            string mend = silent.Count == 0 ? "Check the state of the metadata."
                : "Start the daemon on each unreachable node.";
            yield return Findings.Of(FindingCode.NoLeader, Severity.Warning,
                $"the cluster's metadata has no leader: {who}. If volume {s.Volume} is served, I/O " +
                $"continues, but it cannot be attached, moved or changed without a leader. {mend} This " +
                "report is based on this node's copy of the metadata and may be out of date.",
                OperatorCommand.StartOneOf(silent));
        }
    }

    private static IEnumerable<Finding> VoterFailed(VolumeSituation s) =>
        s.Facts.Nodes.Where(node => node.LogProblem is not null).Select(node => Findings.Of(
            FindingCode.VoterFailed, Severity.Warning,
            $"node {node.Name} does not vote on the metadata: {Phrase.OneLine(node.LogProblem!)}. " +
            "I/O is not affected.",
            OperatorCommand.ShowNode(node.Name)));

    private static IEnumerable<Finding> Lagging(VolumeSituation s) =>
        s.Nodes.Where(node => node is { IsLagging: true, LogProblem: null }).Select(node => Findings.Of(
            FindingCode.NodeLagging, Severity.Warning,
            $"node {node.Name} {Laggard.StateProblem}, so volume {s.Volume} cannot fail over to it, and " +
            "changes of its replicas wait. I/O is not affected. Check that node's link and load.",
            OperatorCommand.ShowNode(node.Name)));

    private static IEnumerable<Finding> Links(VolumeSituation s) =>
        BrokenLinks.Between(s.Nodes, s.Facts.Nodes.Select(node => node.Name)).Select(link => Findings.Of(
            FindingCode.LinkBroken, Severity.Warning,
            $"{link}: both are running, but they do not reach each other. Volume {s.Volume} may stop at " +
            "the next failure, or wait for a failover or a rebuild. Repair the network between them.",
            OperatorCommand.ListNodes));

    private static IEnumerable<Finding> Duplicated(VolumeSituation s) =>
        s.Nodes.Union(s.Voters).Where(node => node.Duplicate is not null).Select(node => Findings.Of(
            FindingCode.NodeDuplicated, Severity.Warning,
            $"{Phrase.OneLine(node.Duplicate!)}. One data directory is a copy of the other. Do not start " +
            $"the stopped daemon with it again: while node {node.Name} is down, nothing would keep the " +
            "copy from running.",
            OperatorCommand.ShowNode(node.Name)));

    // Not reported for a single voter: that risk is obvious.
    private static IEnumerable<Finding> AtRisk(VolumeSituation s)
    {
        int voters = s.Voters.Count;
        List<NodeView> silent = [.. s.Voters.Where(node => !node.IsReachable)];
        if (s.Facts.MetadataAnswer && silent.Count > 0 &&
            voters - silent.Count == QuorumRule.MajorityOf(voters) && !ExclusionCauses.LacksVoter(s))
        {
            yield return Findings.Of(FindingCode.LeaderAtRisk, Severity.Note,
                $"only {voters - silent.Count} of {voters} metadata voters answer: if one more fails, the " +
                $"metadata cannot be changed and volume {s.Volume} cannot be attached elsewhere. " +
                $"Unreachable: {Phrase.And(silent.Select(NodeTitle.Of))}.",
                OperatorCommand.StartOneOf(silent));
        }
    }

    private static IEnumerable<Finding> Unseen(VolumeSituation s) =>
        s.Phase != VolumePhase.Serving ? []
        : s.Replicas.Where(
            replica => replica is { IsNodeReachable: false, IsOpen: true })
            .Select(replica => Findings.Of(FindingCode.NodeUnseen, Severity.Note,
                $"node {replica.Node} does not answer node {s.Facts.AskedNode}, although the connection " +
                $"of volume {s.Volume} to replica {replica.Id} there is open. Either the network between " +
                $"those nodes is at fault, or the daemon of node {replica.Node} hangs.",
                OperatorCommand.ListNodes));

    /// <summary>Whether a replica lies on a disk whose file was deleted.</summary>
    public static bool HasDeletedFile(VolumeSituation s) =>
        WithReplicas(s).Any(at => at.Disk.FileFault is { IsDeleted: true });

    private static IEnumerable<Finding> DiskUnwritable(VolumeSituation s) =>
        WithReplicas(s).Where(at => at.Disk is { Problem: not null, AwaitsAdoption: null })
        .Select(at => OfDeletedFile(s, at.Disk, at.Replica) ?? Findings.Of(
            FindingCode.DiskUnwritable, Severity.Warning,
            $"{at.Disk.Title()}, which has replica {at.Replica.Id} of volume {s.Volume}, " +
            $"gets no new replicas{Phrase.InParentheses(at.Disk.Problem)}. Check that disk, and how it is " +
            "mounted.",
            OperatorCommand.ShowNode(at.Disk.Node)));

    private static Finding? OfDeletedFile(VolumeSituation s, DiskView disk, ReplicaStanding replica) =>
        disk.FileFault is not { IsDeleted: true } deleted ? null : Findings.Of(
            FindingCode.DiskUnwritable, Severity.Critical,
            $"{disk.Title()}, which has replica {replica.Id} of volume {s.Volume}, lies in the file " +
            $"{Phrase.OneLine(deleted.File)}, which was deleted or replaced. Its data lasts only until it " +
            "is unmounted, as by a reboot. Drain it now; if no other disk can take its replicas, first add " +
            "one under another name.",
            new Advice($"qublk disk drain {disk.Name} --node {disk.Node}"));

    private static IEnumerable<Finding> DiskNearlyFull(VolumeSituation s) =>
        WithReplicas(s).Where(at => IsNearlyFull(at.Disk)).Select(at => Findings.Of(
            FindingCode.DiskNearlyFull, Severity.Warning,
            $"{at.Disk.Title()} is nearly full: {Sizes.Format(at.Disk.FreeBytes)} of " +
            $"{Sizes.Format(at.Disk.TotalBytes)} left. When it is full, replica {at.Replica.Id} of volume " +
            $"{s.Volume} fails its writes and falls out of sync. Free some space on that disk.",
            OperatorCommand.ShowNode(at.Disk.Node)));

    private static IEnumerable<Finding> DiskShort(VolumeSituation s) =>
        WithReplicas(s).Where(at => at.Disk.TotalBytes > 0 && !IsNearlyFull(at.Disk) &&
            MayNeed(s, at.Replica) > at.Disk.FreeBytes).Select(at => Findings.Of(
            FindingCode.DiskShort, Severity.Note,
            $"{at.Disk.Title()} has {Sizes.Format(at.Disk.FreeBytes)} left, and replica " +
            $"{at.Replica.Id} of volume {s.Volume} may need {Sizes.Format(MayNeed(s, at.Replica))} more: " +
            "the replica will not fit if the whole volume is written.",
            OperatorCommand.ShowNode(at.Disk.Node)));

    private static IEnumerable<Finding> CertificateExpired(VolumeSituation s) =>
        s.Nodes.Where(node => node.CertificateExpiresAt <= s.Facts.Now).Select(node => Findings.Of(
            FindingCode.CertificateExpired, Severity.Warning,
            $"the certificate of node {node.Name} expired on {Date(node)}: other nodes refuse its new " +
            $"connections, so volume {s.Volume} loses access to that node when a connection breaks. " +
            "Restart the daemon on that node: it renews an expired certificate when it starts.",
            OperatorCommand.RestartDaemon(node.Name)));

    private static IEnumerable<Finding> CertificateNotRenewed(VolumeSituation s) =>
        s.Nodes.Where(node => node.CertificateExpiresAt > s.Facts.Now && node.CertificateProblem is not null)
            .Select(node => Findings.Of(
                FindingCode.CertificateNotRenewed, Severity.Warning,
                $"the certificate of node {node.Name} is due for renewal, but renewal fails" +
                $"{Phrase.InParentheses(node.CertificateProblem)}. It expires on {Date(node)}: from then " +
                $"on other nodes refuse its new connections, and volume {s.Volume} loses access to that " +
                "node. The node keeps retrying; check which nodes answer.",
                OperatorCommand.ListNodes));

    private static IEnumerable<Finding> CertificateExpires(VolumeSituation s) =>
        s.Nodes.Where(node => node.CertificateExpiresAt is { } end && end > s.Facts.Now &&
            end - s.Facts.Now <= s_soon && node.CertificateProblem is null).Select(node => Findings.Of(
            FindingCode.CertificateExpires, Severity.Warning,
            $"the certificate of node {node.Name} expires on {Date(node)}: from then on other nodes refuse " +
            $"its new connections, and volume {s.Volume} loses access to that node.",
            s.IsCurrent ? OperatorCommand.Rotate(node.Name) : OperatorCommand.Status));

    private static IEnumerable<Finding> Versions(VolumeSituation s)
    {
        List<NodeView> known = [.. s.Nodes.Where(node => node.Version is not null)];
        if (known.Select(node => node.Version).Distinct(StringComparer.Ordinal).Count() > 1)
        {
            yield return Findings.Of(FindingCode.VersionsDiffer, Severity.Note,
                $"the nodes of volume {s.Volume} run different versions: " +
                $"{Phrase.And(known.Select(node => $"node {node.Name} {node.Version}"))}. Mixed versions " +
                "are meant only for upgrades; finish the upgrade.", OperatorCommand.ListNodes);
        }
    }

    private static IEnumerable<Finding> Orphans(VolumeSituation s) =>
        s.Nodes.Where(node => node.Orphans.Count > 0).Select(node => Findings.Of(
            FindingCode.Orphans, Severity.Note,
            $"node {node.Name}, used by volume {s.Volume}, has replica files that belong to no volume: " +
            $"{Phrase.And(node.Orphans.Select(Phrase.OneLine))}. They are unused and take up space. " +
            $"{OperatorCommand.Clean(node.Name)} deletes those whose volume is healthy.",
            OperatorCommand.ShowNode(node.Name)));

    private static IEnumerable<(DiskView Disk, ReplicaStanding Replica)> WithReplicas(VolumeSituation s) =>
        s.Replicas.Where(replica => replica is { IsNodeReachable: true, Disk: not null })
            .Select(replica => (replica.Disk!, replica));

    private static bool IsNearlyFull(DiskView disk) =>
        disk.TotalBytes > 0 && disk.FreeBytes < disk.TotalBytes / 10;

    private static long MayNeed(VolumeSituation s, ReplicaStanding replica) =>
        replica.Facts?.AllocatedBytes is { } used
            ? Math.Max(0, s.Facts.Record.Configuration.SizeBytes - used) : 0;

    private static string Date(NodeView node) => $"{node.CertificateExpiresAt:yyyy-MM-dd HH:mm} UTC";
}
