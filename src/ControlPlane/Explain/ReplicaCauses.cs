using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>Problems of individual replicas: for each, the first matching cause and any corruption.</summary>
internal static class ReplicaCauses
{
    private delegate Finding? ReplicaCause(VolumeSituation situation, ReplicaStanding replica);

    // Root causes come first: an unreachable node also explains why its replica is not open.
    private static readonly ReplicaCause[] s_causes =
    [
        NodeReplaced, NodeSilent, NotAdopted, Missing, DiskFailed, NoSpace, StoreDamaged, Wrong, LinkSlow,
        Closed,
    ];

    // For an excluded replica, ExclusionCauses tells how far it has come.
    private static readonly ReplicaCause[] s_stages =
        [MemoryLost, Learning, Stale, Behind, Resyncing, Unknown];

    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Damaged, First];

    private static IEnumerable<Finding> First(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? []
        : s.Replicas.Select(replica =>
            FirstOf(s_causes, s, replica) ?? FirstOf(replica.IsExcluded ? [] : s_stages, s, replica))
            .OfType<Finding>();

    private static Finding? FirstOf(ReplicaCause[] causes, VolumeSituation s, ReplicaStanding replica)
    {
        foreach (ReplicaCause cause in causes)
        {
            if (cause(s, replica) is { } finding)
            {
                return finding;
            }
        }

        return null;
    }

    private static Finding? NodeReplaced(VolumeSituation s, ReplicaStanding replica)
    {
        if (!replica.IsNodeReplaced)
        {
            return null;
        }

        string what = $"{Of(s, replica)} never returns, because another node has replaced that one; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. ";
        return s.ReplacementOf(replica) == Replacement.Safe
            ? Bad(FindingCode.ReplicaNodeSilent, replica,
                what + "Unless a job is rebuilding it, drain the old node.",
                OperatorCommand.Drain(replica.Node))
            : Bad(FindingCode.ReplicaNodeSilent, replica,
                what + "It can be rebuilt only from other replicas. If there are none, restore a backup, " +
                "and delete this volume; the old node can then be removed.", OperatorCommand.Show(s.Volume));
    }

    private static Finding? NotAdopted(VolumeSituation s, ReplicaStanding replica) =>
        !replica.AwaitsAdoption ? null : Bad(FindingCode.ReplicaFileMissing, replica,
            $"{Of(s, replica)} is on disk {replica.Disk!.Name}, which has not been added since that node " +
            $"was replaced; {ReplicaRemedy.Meanwhile(s, replica)}. Mount the disk and add it; or, if " +
            "'disk add' has formatted it, give that command its device or file instead. The replica then " +
            "resyncs what it has missed. If the disk is lost, replace it as docs/operate/disks.md describes.",
            OperatorCommand.AddDisk(replica.Disk));

    private static Finding? NodeSilent(VolumeSituation s, ReplicaStanding replica)
    {
        // The writer may reach the replica even if this node cannot.
        if (replica.IsNodeReachable || s.Writer is not null && replica.IsOpen)
        {
            return null;
        }

        if (replica.NodeView?.Unreached is [var other, ..])
        {
            return Bad(FindingCode.ReplicaNodeSilent, replica,
                $"{Of(s, replica)} is unreachable, although its node is running; " +
                $"{ReplicaRemedy.Meanwhile(s, replica)}. Repair {NodeLink.TitleOf(replica.Node, other)}.",
                OperatorCommand.ListNodes);
        }

        return Bad(FindingCode.ReplicaNodeSilent, replica,
            $"{Of(s, replica)} is unreachable from node {s.Facts.AskedNode}" +
            $"{Phrase.InParentheses(replica.NodeView?.Problem ?? replica.View?.Problem)}; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. The replica resyncs when it returns. Start the daemon " +
            $"on node {replica.Node}.{ReplicaRemedy.IfNodeIsLost(s, replica)}",
            OperatorCommand.StartDaemon(replica.Node));
    }

    private static Finding? Missing(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.FileMissing, FindingCode.ReplicaFileMissing,
        "its file is missing: its disk is not mounted, or the file was deleted, replaced or emptied. If " +
        "the disk is mounted again, the replica recovers automatically.");

    private static Finding? DiskFailed(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.DiskFailed, FindingCode.ReplicaDiskFailed,
        "its disk returns I/O errors. Check the disk before it is used again.");

    private static Finding? NoSpace(VolumeSituation s, ReplicaStanding replica) =>
        !Has(s, replica, ReplicaFault.NoSpace) ? null : Bad(FindingCode.ReplicaNoSpace, replica,
            $"{Of(s, replica)} cannot be used{Why(replica)}: its disk has no space left; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. Free some space on {DiskOf(replica)}; the replica " +
            "then recovers automatically.",
            OperatorCommand.ShowNode(replica.Node));

    private static Finding? StoreDamaged(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.StoreDamaged, FindingCode.ReplicaStoreDamaged,
        "its metadata is corrupt, so it is unknown which of its data is valid.") switch
    {
        { } finding when replica.Facts?.Image is { } image => Bad(finding.Code, replica,
            $"{finding.Text} The command below shows the damage and changes nothing; continue with " +
            $"{ReplicaRemedy.Of(s, replica).Command}.", OperatorCommand.CheckReplica(image, replica.Node)),
        var other => other,
    };

    private static Finding? Wrong(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.WrongReplica, FindingCode.ReplicaWrong,
        "its files belong to another replica, or were formatted again.");

    private static Finding? Closed(VolumeSituation s, ReplicaStanding replica) =>
        replica.IsOpen || replica.IsUnknown || (replica.IsExcluded && s.Phase == VolumePhase.Beginning)
        ? null : Bad(FindingCode.ReplicaClosed, replica,
            $"{Of(s, replica)} is closed{Why(replica)}, although node {replica.Node} answers; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. Opening it is retried periodically. Check the status " +
            "of its node.", OperatorCommand.ShowNode(replica.Node));

    private static Finding? MemoryLost(VolumeSituation s, ReplicaStanding replica) =>
        !replica.IsVoided || s.Phase == VolumePhase.Serving ? null : Bad(
            FindingCode.ReplicaMemoryLost, replica,
            $"{Of(s, replica)} may have lost acknowledged, unflushed writes in a power cut or a disk " +
            "failure, or its files were copied: until it is in sync again, recovery depends on the other " +
            "replicas; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. " +
            "The cluster resyncs it by itself while enough replicas answer.",
            OperatorCommand.Show(s.Volume));

    private static Finding? Learning(VolumeSituation s, ReplicaStanding replica) =>
        replica.Decides ? null : Findings.Of(FindingCode.ReplicaLearning, Severity.Note,
            $"{Of(s, replica)} does not count toward the quorum yet: " + (replica.IsInSync
                ? "it is in sync and waits to be added to the configuration."
                : $"the volume's data is being copied to it{Progress(s, replica)}.") +
            " No write waits for it.", OperatorCommand.Show(s.Volume));

    private static Finding? Stale(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Detached || !replica.IsBehind ? null : Bad(FindingCode.ReplicaStale, replica,
            $"{Of(s, replica)} is stale{Progress(s, replica)}. It was not in sync when the volume was last " +
            "attached, and may lack writes that the others have. The cluster resyncs it by itself while " +
            "enough replicas answer, and so does an attach.", OperatorCommand.Show(s.Volume));

    private static Finding? LinkSlow(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || replica.IsInSync ||
        replica.Facts?.SlowLinkBytesPerSecond is not { } rate ? null :
        Bad(FindingCode.ReplicaLinkSlow, replica,
            $"{Of(s, replica)} cannot keep up: the link from node {s.AttachedNode} to node {replica.Node} " +
            $"carries only {Sizes.Format(rate)} a second for it, and the host writes more; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. Make that link faster, move the replica to another " +
            "node, or limit the volume's bandwidth.", OperatorCommand.ShowNode(replica.Node));

    private static Finding? Behind(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || !replica.IsBehind ? null : Bad(FindingCode.ReplicaBehind, replica,
            $"{Of(s, replica)} is behind{Why(replica)}: it answers but receives no writes, because it was " +
            $"too slow or is about to resync{Progress(s, replica)}; {ReplicaRemedy.Meanwhile(s, replica)}. " +
            "If it stays behind, its disk or network is too slow.",
            OperatorCommand.ShowNode(replica.Node));

    private static Finding? Resyncing(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || !replica.IsResyncing ? null : Bad(
            FindingCode.ReplicaResyncing, replica,
            $"{Of(s, replica)} is resyncing{Progress(s, replica)}; {ReplicaRemedy.Meanwhile(s, replica)}. " +
            "No action is needed.", OperatorCommand.Show(s.Volume));

    private static Finding? Unknown(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || replica.IsInSync ? null : Bad(FindingCode.ReplicaUnknown, replica,
            $"the state of {Of(s, replica)} is unknown{Why(replica)}, although node {replica.Node} answers.",
            OperatorCommand.ShowNode(replica.Node));

    private static IEnumerable<Finding> Damaged(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? []
        : s.Replicas.Where(replica => replica.IsDamaged).Select(replica => Bad(
            FindingCode.ReplicaDamaged, replica,
            $"the disk of {Of(s, replica)} has corrupted data: {Phrase.OneLine(replica.View!.Damage!)}. " +
            (IsStored(s, replica) && !s.Facts.Record.HasChecksums ? "Reads may return that data. "
                : "The other replicas serve I/O if possible. ") +
            (s.Facts.Record.HasChecksums
                ? "The cluster repairs it if another replica has the data; repeated corruption means that " +
                    "the disk is failing."
                : "A scrub restores the data that most replicas have; repeated corruption means that the " +
                    "disk is failing."),
            s.CanScrub || IsStored(s, replica)
                ? OperatorCommand.Scrub(s.Volume) : OperatorCommand.Show(s.Volume)));

    private static bool IsStored(VolumeSituation s, ReplicaStanding replica) =>
        s.Facts.Record.DamageOf(replica.Id) is not null;

    private static Finding? Lost(
        VolumeSituation s, ReplicaStanding replica, ReplicaFault fault, string code, string what)
    {
        if (!Has(s, replica, fault))
        {
            return null;
        }

        (string mend, Advice command) = ReplicaRemedy.Of(s, replica);
        return Bad(code, replica,
            $"{Of(s, replica)} cannot be used{Why(replica)}: {what} Meanwhile: " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. " +
            mend, command);
    }

    // A failed replica is retried, so it may be open briefly. The fault counts until it is in sync.
    private static bool Has(VolumeSituation s, ReplicaStanding replica, ReplicaFault fault) =>
        replica.Fault == fault && !(replica.IsInSync && s.Writer is not null);

    private static Finding Bad(string code, ReplicaStanding replica, string text, Advice? command) =>
        Findings.Of(
            code, replica.Decides || replica.IsExcluded ? Severity.Warning : Severity.Note, text, command);

    private static string Of(VolumeSituation s, ReplicaStanding replica) =>
        $"replica {replica.Id} of volume {s.Volume} on node {replica.Node}";

    private static string DiskOf(ReplicaStanding replica) => replica.Facts?.Image is { } image
        ? $"the disk of {Phrase.OneLine(image)} on node {replica.Node}" : $"node {replica.Node}";

    private static string Why(ReplicaStanding replica) => Phrase.InParentheses(replica.View?.Problem);

    private static string Progress(VolumeSituation s, ReplicaStanding replica) =>
        Outlook.Missing(s, replica) is { } missing ? $": {missing}" : "";
}
