using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Volumes that go on without some replicas, and what keeps them from doing so.</summary>
internal static class ExclusionCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Excluded, CannotDegrade];

    /// <summary>Whether only a silent voter keeps the volume from surviving the next loss.</summary>
    public static bool LacksVoter(VolumeSituation s) =>
        s is { IsCurrent: true, CanServe: true, NextLoss: { Outcome: LossOutcome.StandsStill } next } &&
        s.Voters.Any(voter => !voter.IsReachable) &&
        next.Whose.Any(lost => s.SurvivalWithout(lost).Blocker == Blocker.NoMajority);

    /// <summary>
    /// A space and why a volume that lacks its quorum does not go on with the replicas that answer; empty if
    /// their number says it all.
    /// </summary>
    public static string WhyItWaits(VolumeSituation s)
    {
        string left = Phrase.And(
            s.Survival.Left.Where(one => Survival.IsWhole(s.Quorum, one)).Select(one => one.Label));
        bool isAuto = s.Facts.Record.Degrade == DegradePolicy.Auto;
        return s.Survival.Blocker switch
        {
            Blocker.None => $" In a few seconds it goes on by itself with {left}.",
            Blocker.NotWhole when isAuto =>
                " It cannot go on with the replicas that answer: " + Phrase.And(s.Survival.Left
                    .Where(one => !Survival.IsWhole(s.Quorum, one)).Select(NotWhole)) + ".",
            Blocker.Never when s.Groups.Count == 1 =>
                $" It could go on with {left}, but its setting is --degrade never. {Prevention(s)}",
            Blocker.Latched => $" It may not go on with {left}: {Latch}.",
            Blocker.NoMajority =>
                $" It could go on with {left}, but the metadata has no majority to record that" +
                WayToMajority(s),
            _ => string.Concat(s.Excluded.Where(one => one.IsNodeReachable).Select(one =>
                $" Replica {one.Id} on node {one.Node} cannot take over: it is excluded, and may lack " +
                "acknowledged writes.")),
        };
    }

    private static string WayToMajority(VolumeSituation s)
    {
        if (s.Voters.Count < 3)
        {
            return "; that takes a third node, which can be a witness.";
        }

        if (s.Voters.All(voter => voter.IsReachable))
        {
            return ".";
        }

        return $"; it goes on when {Phrase.Or(SilentVoters(s).Select(NodeTitle.Of))} is back.";
    }

    /// <summary>
    /// For a volume whose writes need all its replicas: why it would not go on without one, and the command
    /// that changes that. Null if it would go on, or another finding tells why not.
    /// </summary>
    public static (string Text, Advice? Command)? WhyNoLoss(VolumeSituation s)
    {
        if (s.Facts.Record.Degrade == DegradePolicy.Never)
        {
            return (Prevention(s), s is { IsCurrent: true, Voters.Count: >= 3 }
                ? OperatorCommand.Degrade(s.Volume) : null);
        }

        if (s.Voters.Count < 3)
        {
            return ($"Its setting is --degrade auto, but that takes three metadata voters: {AddWitness(s)}.",
                null);
        }

        if (s.Facts.Record.IsLatched)
        {
            return ($"Its setting is --degrade auto, but {Latch}.", OperatorCommand.Show(s.Volume));
        }

        return null;
    }

    /// <summary>
    /// Why no writer can begin, if recovered metadata has forgotten an exclusion, and the way out; else null.
    /// </summary>
    public static string? Forgotten(VolumeSituation s) =>
        s.Facts.Record.IsLatched && s.Replicas.FirstOrDefault(
            one => one.Facts?.Configuration > s.Facts.Record.Configuration.Number) is { } ahead
        ? $"{ahead.Label} has recorded a change of the replicas that the recovered metadata has forgotten, " +
            "and refuses every writer. When all replicas answer, " +
            OperatorCommand.AcceptLoss(s.Volume, s.Deciding.Union(s.Excluded).Select(one => one.Node), []) +
            " goes on with the newest data. Keeping fewer can lose acknowledged writes."
        : null;

    /// <summary>When an excluded replica is taken back, as a clause.</summary>
    public static string Return(VolumeSituation s, ReplicaStanding replica)
    {
        const string Steps = "it is resynced, and returns after 10 s in sync";
        if (replica.NodeView?.MaintenanceSince is not null)
        {
            return $"it returns after {OperatorCommand.EndMaintenance(replica.Node)}, once it is in sync";
        }

        if (s.Phase == VolumePhase.Detached)
        {
            return $"when it and enough others answer, {Steps}";
        }

        if (s.Phase != VolumePhase.Serving)
        {
            return $"when the volume is served again, {Steps}";
        }

        if (replica.Decides)
        {
            return "it is just leaving the group, or returning to it";
        }

        if (replica.IsInSync)
        {
            return "it is in sync, and returns when it has been so for 10 s" +
                (s.IsCurrent ? "" : " and the metadata has a leader");
        }

        if (replica.IsOpen)
        {
            return "it returns 10 s after its resync has ended" +
                Phrase.InParentheses(Outlook.Missing(s, replica));
        }

        if (replica.IsNodeReachable)
        {
            return $"{replica.WhyAway}; when it works again, {Steps}";
        }

        return $"when its node answers again, {Steps}";
    }

    /// <summary>The next step that brings an excluded replica back.</summary>
    public static Advice CommandFor(VolumeSituation s, ReplicaStanding replica)
    {
        if (replica.AwaitsAdoption)
        {
            return OperatorCommand.AddDisk(replica.Disk!);
        }

        if (replica.NodeView?.MaintenanceSince is not null || replica.IsNodeReplaced)
        {
            return OperatorCommand.ShowNode(replica.Node);
        }

        if (replica is { IsNodeReachable: false, IsOpen: false })
        {
            return OperatorCommand.StartDaemon(replica.Node);
        }

        if (replica is { IsOpen: false, IsUnknown: false })
        {
            return OperatorCommand.ShowNode(replica.Node);
        }

        return OperatorCommand.Show(s.Volume);
    }

    private static string Latch =>
        "it excludes no replica until all have been in sync together, because the metadata was recovered " +
        "or that setting is new";

    private static string AddWitness(VolumeSituation s) =>
        s.Facts.Nodes.Count(node => node.IsReachable) >= VoterPlan.Three
        ? "a third node has joined, and will vote in a few seconds"
        : $"get a token with {OperatorCommand.CreateToken}, and run {OperatorCommand.JoinAsWitness} on a " +
            "third machine";

    private static IEnumerable<Finding> Excluded(VolumeSituation s) =>
        s.Phase is VolumePhase.Creating or VolumePhase.Deleting ? []
        : s.Excluded.Select(replica => Findings.Of(FindingCode.ReplicaExcluded, Severity.Warning,
            $"{replica.Label} is excluded from volume {s.Volume}, and cannot take over from the other " +
            $"replicas; {Return(s, replica)}.{UntilReturn(s)}",
            CommandFor(s, replica)));

    private static string UntilReturn(VolumeSituation s)
    {
        if (s.NextLoss is null && s.Lone is { } lone)
        {
            return $" Until then, {Outlook.Alone(s, lone)}.";
        }

        return s.NextLoss is not null && s.Lone is null ? $" Until then, {Outlook.Meanwhile(s)}." : "";
    }

    private static IEnumerable<Finding> CannotDegrade(VolumeSituation s)
    {
        if (LacksVoter(s))
        {
            NodeView[] silent = [.. SilentVoters(s)];
            yield return Findings.Of(FindingCode.CannotDegrade, Severity.Warning,
                $"the next failure stops the writes of volume {s.Volume}: " +
                $"{Phrase.And(silent.Select(NodeTitle.Of))} {(silent.Length == 1 ? "does" : "do")} not " +
                "answer, so the metadata would have no majority to let it go on without a replica. I/O is " +
                $"not affected now. Start the daemon on node {silent[0].Name}, and stop no other node.",
                OperatorCommand.StartOneOf(silent));
        }
    }

    private static string Prevention(VolumeSituation s) =>
        $"With {OperatorCommand.Degrade(s.Volume)}, given while all replicas are in sync, it survives the " +
        "loss of a replica" +
        (s.Voters.Count < 3 ? $", if the cluster has a witness: {AddWitness(s)}." : ".");

    private static string NotWhole(ReplicaStanding replica) => replica.Label +
        (replica.IsVoided ? " may have lost unflushed writes in a power cut or a disk failure"
            : " is not whole");

    private static IEnumerable<NodeView> SilentVoters(VolumeSituation s) =>
        s.Voters.Where(voter => !voter.IsReachable);
}
