using Ublk.Node.Contracts;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Explain;

/// <summary>What is wrong with single replicas: of each the first cause that holds, and its damage.</summary>
internal static class ReplicaCauses
{
    private delegate Finding? ReplicaCause(VolumeSituation situation, ReplicaStanding replica);

    // What explains more comes first: a node that does not answer has no replica that could be open.
    private static readonly ReplicaCause[] s_causes =
        [NodeSilent, Missing, DiskFailed, NoSpace, StoreDamaged, Wrong, Closed, MemoryLost, Learning, Behind,
            Resyncing, Unknown];

    /// <summary>The worst first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Damaged, First];

    private static IEnumerable<Finding> First(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? []
        : s.Replicas.Select(replica => s_causes.Select(cause => cause(s, replica)).FirstOrDefault(
            finding => finding is not null)).OfType<Finding>();

    private static Finding? NodeSilent(VolumeSituation s, ReplicaStanding replica)
    {
        // Whoever has the volume attached may reach it nevertheless.
        if (replica.IsNodeReachable || s.Writer is not null && replica.IsOpen)
        {
            return null;
        }

        string mend = replica.Decides && s.ReplacementOf(replica) == Replacement.Safe
            ? $" If it never comes back, the others have every acknowledged write: " +
            $"'{OperatorCommand.Replace(s.Volume, replica.Id)}' puts another in its place." : "";
        return Bad(FindingCode.ReplicaNodeSilent, replica,
            $"{Of(s, replica)} is not there: node {replica.Node} does not answer node {s.Facts.AskedNode}" +
            $"{Phrase.InParentheses(replica.NodeView?.Problem ?? replica.View?.Problem)}; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. Back again, it is brought what it missed. Start the " +
            $"daemon on node {replica.Node}.{mend}", OperatorCommand.StartDaemon);
    }

    private static Finding? Missing(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.FileMissing, FindingCode.ReplicaFileMissing,
        "its file is missing: its disk is not mounted, or somebody has deleted it. Where the disk is " +
        "mounted again it comes back by itself.");

    private static Finding? DiskFailed(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.DiskFailed, FindingCode.ReplicaDiskFailed,
        "its disk answers with errors. Look at the disk before it is used again.");

    private static Finding? NoSpace(VolumeSituation s, ReplicaStanding replica) =>
        !Has(s, replica, ReplicaFault.NoSpace) ? null : Bad(FindingCode.ReplicaNoSpace, replica,
            $"{Of(s, replica)} cannot be used{Why(replica)}: its disk has no space left; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. Make room on {DiskOf(replica)}; it comes back by " +
            "itself.",
            OperatorCommand.ShowNode(replica.Node));

    private static Finding? StoreDamaged(VolumeSituation s, ReplicaStanding replica)
    {
        if (Lost(s, replica, ReplicaFault.StoreDamaged, FindingCode.ReplicaStoreDamaged,
            "its metadata are damaged, so nobody can tell which of its bytes count, and it is not used.")
            is not { } finding)
        {
            return null;
        }

        return replica.Facts?.Image is not { } image ? finding : finding with
        {
            Text = finding.Text + $" What is damaged is told on node {replica.Node} by the command below; " +
                "it changes nothing.",
            Command = OperatorCommand.CheckReplica(image),
        };
    }

    private static Finding? Wrong(VolumeSituation s, ReplicaStanding replica) => Lost(
        s, replica, ReplicaFault.WrongReplica, FindingCode.ReplicaWrong,
        "what lies there is another replica, or a later format of it, and does not count as this one.");

    private static Finding? Closed(VolumeSituation s, ReplicaStanding replica) =>
        replica.IsOpen || replica.IsUnknown ? null : Bad(FindingCode.ReplicaClosed, replica,
            $"{Of(s, replica)} is closed{Why(replica)}, although node {replica.Node} answers; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. It is opened anew from time to time. See what its " +
            "node says of it.", OperatorCommand.ShowNode(replica.Node));

    private static Finding? MemoryLost(VolumeSituation s, ReplicaStanding replica) =>
        !replica.IsVoided || s.Phase == VolumePhase.Serving ? null : Bad(
            FindingCode.ReplicaMemoryLost, replica,
            $"{Of(s, replica)} lost in a power cut what it had acknowledged and not flushed: until it is " +
            $"in sync again, others must say what was written; {ReplicaRemedy.Meanwhile(s, replica)}. It " +
            "is mended by itself when the volume is served.", OperatorCommand.Show(s.Volume));

    private static Finding? Learning(VolumeSituation s, ReplicaStanding replica) =>
        replica.Decides ? null : new Finding(FindingCode.ReplicaLearning, Severity.Note,
            $"{Of(s, replica)} decides nothing yet: " + (replica.IsInSync
                ? "it has everything, and waits to be named in a configuration."
                : $"it is brought what the volume holds{Progress(s, replica)}.") +
            " No write waits for it.", OperatorCommand.Show(s.Volume));

    private static Finding? Behind(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || !replica.IsBehind ? null : Bad(FindingCode.ReplicaBehind, replica,
            $"{Of(s, replica)} is behind{Why(replica)}: it answers, and is not sent the writes, because " +
            $"it was too slow for the others or is about to follow{Progress(s, replica)}; " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. If it stays so, its disk or network is too slow.",
            OperatorCommand.ShowNode(replica.Node));

    private static Finding? Resyncing(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || !replica.IsResyncing ? null : Bad(
            FindingCode.ReplicaResyncing, replica,
            $"{Of(s, replica)} is resyncing{Progress(s, replica)}; {ReplicaRemedy.Meanwhile(s, replica)}. " +
            "It goes on by itself.", OperatorCommand.Show(s.Volume));

    private static Finding? Unknown(VolumeSituation s, ReplicaStanding replica) =>
        s.Phase != VolumePhase.Serving || replica.IsInSync ? null : Bad(FindingCode.ReplicaUnknown, replica,
            $"nobody could say how {Of(s, replica)} is{Why(replica)}, although node {replica.Node} answers.",
            OperatorCommand.ShowNode(replica.Node));

    private static IEnumerable<Finding> Damaged(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? []
        : s.Replicas.Where(replica => replica.IsDamaged).Select(replica => Bad(
            FindingCode.ReplicaDamaged, replica,
            $"the disk of {Of(s, replica)} changed bytes by itself: " +
            $"{Phrase.OneLine(replica.View!.Damage!)}. Where it can, I/O is answered by the others. " +
            (s.Phase == VolumePhase.Serving
                ? "A scrub writes again what most replicas have; more of it means that the disk wears out."
                : "A scrub mends it once the volume is served."),
            s.Phase == VolumePhase.Serving && s.Spare >= 0
                ? OperatorCommand.Scrub(s.Volume) : OperatorCommand.Show(s.Volume)));

    private static Finding? Lost(
        VolumeSituation s, ReplicaStanding replica, ReplicaFault fault, string code, string what)
    {
        if (!Has(s, replica, fault))
        {
            return null;
        }

        (string mend, string command) = ReplicaRemedy.Of(s, replica);
        return Bad(code, replica,
            $"{Of(s, replica)} cannot be used{Why(replica)}: {what} Meanwhile: " +
            $"{ReplicaRemedy.Meanwhile(s, replica)}. " +
            mend, command);
    }

    // What failed is tried again and again: it may be open just now, and is in sync once it holds.
    private static bool Has(VolumeSituation s, ReplicaStanding replica, ReplicaFault fault) =>
        replica.Fault == fault && !(replica.IsInSync && s.Writer is not null);

    private static Finding Bad(string code, ReplicaStanding replica, string text, string? command) =>
        new(code, replica.Decides ? Severity.Warning : Severity.Note, text, command);

    private static string Of(VolumeSituation s, ReplicaStanding replica) =>
        $"replica {replica.Id} of volume {s.Volume} on node {replica.Node}";

    private static string DiskOf(ReplicaStanding replica) => replica.Facts?.Image is { } image
        ? $"the disk of {Phrase.OneLine(image)} on node {replica.Node}" : $"node {replica.Node}";

    private static string Why(ReplicaStanding replica) => Phrase.InParentheses(replica.View?.Problem);

    private static string Progress(VolumeSituation s, ReplicaStanding replica) =>
        Outlook.Missing(s, replica) is { } missing ? $": {missing}" : "";
}
