using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;

namespace Ublk.ControlPlane.Explain;

/// <summary>Describes how many replicas a quorum lacks, and which ones.</summary>
internal static class Shortfall
{
    /// <summary>The shortfall for attaching: max(R, W) replicas must answer, R of them not voided.</summary>
    public static string ToBegin(VolumeSituation situation) =>
        situation.CanPromise ? ToRecover(situation) : ToAttach(situation);

    private static string ToAttach(VolumeSituation situation) => Of(
        situation, group => group.PromiseQuorum, replica => replica.CanAnswer, "must answer", "do");

    /// <summary>The shortfall for acknowledging a write: W replicas must be in sync.</summary>
    public static string ToWrite(VolumeSituation situation) => Of(
        situation, group => group.WriteQuorum, replica => replica.IsInSync, "must be in sync", "are");

    private static string ToRecover(VolumeSituation situation)
    {
        GroupStanding group = situation.Groups.FirstOrDefault(
            group => group.Sound < group.RecoveryQuorum) ?? situation.Groups[0];
        IEnumerable<string> voided = group.Members
            .Where(replica => replica is { CanAnswer: true, IsVoided: true })
            .Select(replica => replica.Label);
        return $"{Phrase.And(voided)} may have lost acknowledged, unflushed writes in a power cut or a " +
            $"disk failure, so either all {group.Replicas} replicas or {group.RecoveryQuorum} unaffected " +
            $"by it must answer, and {group.Sound} unaffected did; " +
            $"missing: {Away(group, replica => replica.CanAnswer)}";
    }

    /// <summary>Which replica or node to restore first, and the command for it.</summary>
    public static (string Text, Advice Command) BringBack(
        VolumeSituation situation, ReplicaStanding? except = null) =>
        situation.FirstToReturn(except) switch
        {
            { AwaitsAdoption: true, Disk: { } disk } => (
                $"mount and add {disk.Title()} first", OperatorCommand.AddDisk(disk)),
            { IsNodeReplaced: true } first => (
                $"{first.Label} never returns, because that node was replaced",
                OperatorCommand.Show(situation.Volume)),
            { NodeView.Unreached: [var other, ..] } first when !first.CanAnswer => (
                $"repair {NodeLink.TitleOf(first.Node, other)} first", OperatorCommand.ListNodes),
            { IsNodeReachable: false } first => ($"bring back node {first.Node} first: start its daemon",
                OperatorCommand.StartDaemon(first.Node)),
            { IsOpen: true } first => (
                $"wait until {first.Label} is in sync first", OperatorCommand.Show(situation.Volume)),
            { } first => ($"bring back {first.Label} first: {first.WhyAway}; check the status of node " +
                $"{first.Node}", OperatorCommand.ShowNode(first.Node)),
            null => ("check the volume's replicas", OperatorCommand.Show(situation.Volume)),
        };

    /// <summary>
    /// For a volume that lacks its quorum: a space, why it does not go on with fewer replicas, and the last
    /// resort. Empty if there is nothing to say of either.
    /// </summary>
    public static string WayOut(VolumeSituation s) =>
        ExclusionCauses.WhyItWaits(s) + (s.Survival.GoesOn ? "" : LastResort(s));

    // There is one if a replica without gaps is left, and all absent ones have lost node or files.
    private static string LastResort(VolumeSituation s)
    {
        ReplicaStanding[] wanted = [.. s.Deciding.Union(s.Excluded)];
        ReplicaStanding[] dead = [.. wanted.Where(one => one.IsNodeReachable && one.HasLostFiles)];
        List<ReplicaStanding> left = [.. wanted.Except(dead).Where(one => one.IsNodeReachable || one.IsOpen)];

        // Without a writer nobody reports a stage, and a new writer does not ask an excluded replica.
        if (!left.Exists(one => one.View is { MissingRegions: null or 0 }) || !left.TrueForAll(one =>
            one.IsNodeReachable && (one.CanAnswer || one is { Decides: false, Fault: ReplicaFault.None })))
        {
            return "";
        }

        // A node behind a broken link is running, and has its files.
        if (wanted.Select(one => one.NodeView).Append(s.Node(s.AttachedNode))
            .Any(node => node is { IsReachable: false, Unreached: not null }))
        {
            return "";
        }

        // A silent writer may still run, even on a node without a replica.
        List<string> off = [.. wanted.Except([.. left, .. dead]).Select(one => one.Node)
            .Union(s.Phase == VolumePhase.Silent ? [s.AttachedNode!] : [], StringComparer.Ordinal)];
        List<string> losses = [.. dead.Select(one => $"the files of {one.Label} never return")];
        if (off.Count > 0)
        {
            losses.Add($"{Phrase.And(off.Select(node => $"node {node}"))} " +
                $"{(off.Count == 1 ? "is" : "are")} switched off and lost for good");
        }

        string[] kept = [.. left.Select(one => one.Node).Distinct(StringComparer.Ordinal)];
        string which = left is [var only] ? $"replica {only.Id} alone" : "the other replicas";
        if (!s.IsCurrent ||
            WriterNeeds.MayServeAlone(s.Facts.Record, one => left.All(any => any.Id != one.Id)))
        {
            off.AddRange(dead.Select(one => one.Node).Except([.. kept, .. off], StringComparer.Ordinal));
        }

        return losses.Count == 0 || off.Exists(node => s.Node(node) is null) ? ""
            : $" As a last resort, if {Phrase.And(losses)}: " +
            (s.IsCurrent ? "" : "recover the metadata as docs/operate/recovery.md describes, then ") +
            $"{OperatorCommand.AcceptLoss(s.Volume, kept, off)} continues with {which}, " +
            "which can lose acknowledged writes.";
    }

    private static string Of(
        VolumeSituation situation, Func<GroupStanding, int> quorum, Func<ReplicaStanding, bool> counts,
        string must, string have)
    {
        bool isJoint = situation.Groups.Count > 1;
        var parts = new List<string>();
        for (int i = 0; i < situation.Groups.Count; i++)
        {
            GroupStanding group = situation.Groups[i];
            int there = group.Members.Count(counts);
            if (there < quorum(group))
            {
                string which = GroupAdjective(situation, isJoint, i);
                int away = group.Replicas - there;
                string some = away > quorum(group) - there ? $"{quorum(group) - there} of " : "";
                string singular = have == "do" ? "does" : "is";
                string verb = there == 1 ? singular : have;
                parts.Add((group.Replicas == 1 ? $"its only {which}replica {must} and {NotSo(have)}"
                    : $"{quorum(group)} of its {group.Replicas} {which}replicas {must} and {there} {verb}") +
                    $"; missing: {some}{Away(group, counts)}");
            }
        }

        return parts.Count == 0 ? "enough replicas are available" : string.Join(", and ", parts);
    }

    private static string GroupAdjective(VolumeSituation situation, bool isJoint, int index)
    {
        if (isJoint)
        {
            return index == 0 ? "former " : "new ";
        }

        return situation.Excluded.Any() ? "remaining " : "";
    }

    private static string NotSo(string have) => have == "do" ? "does not" : "is not";

    private static string Away(GroupStanding group, Func<ReplicaStanding, bool> counts) => Phrase.And(
        group.Members.Where(replica => !counts(replica)).Select(replica => replica.Away));
}
