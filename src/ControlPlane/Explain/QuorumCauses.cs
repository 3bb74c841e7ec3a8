using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.State;

namespace Ublk.ControlPlane.Explain;

/// <summary>Whether enough replicas are in sync, and which failures the volume can tolerate.</summary>
internal static class QuorumCauses
{
    /// <summary>What stops writes, slows them down, or puts them at risk.</summary>
    public static IReadOnlyList<Cause> Now { get; } = [Lost, OneComplete, Copying];

    /// <summary>Limits that follow from the replica count and write quorum, most severe first.</summary>
    public static IReadOnlyList<Cause> Numbers { get; } =
        [JustMet, SingleReplica, NoLoss, SingleAcknowledgement, SingleVolatile];

    private static IEnumerable<Finding> Lost(VolumeSituation s)
    {
        if (s.Phase != VolumePhase.Serving || s.CanServe)
        {
            yield break;
        }

        (string mend, Advice command) = Shortfall.BringBack(s);
        string what = $"{Shortfall.ToWrite(s)}. No acknowledged write is lost by waiting; {mend}." +
            Shortfall.WayOut(s);
        yield return s.Facts.OnQuorumLoss == QuorumLossPolicy.Suspend
            ? Findings.Of(FindingCode.QuorumLostSuspended, Severity.Critical,
                $"volume {s.Volume} has suspended writes, and suspends reads too when its lease ends: {what}",
                command)
            : Findings.Of(FindingCode.QuorumLostFailing, Severity.Critical,
                $"writes to volume {s.Volume} fail with an I/O error, by its quorum-loss policy: {what}",
                command);
    }

    private static IEnumerable<Finding> OneComplete(VolumeSituation s)
    {
        if (s is { NextLoss.Outcome: LossOutcome.LosesData, Lone: { } lone })
        {
            yield return Findings.Of(FindingCode.OneCompleteReplica, Severity.Warning,
                $"volume {s.Volume} goes on alone with {lone.Label}: {Outlook.Alone(s, lone)}. Do not " +
                "stop or change that node until another replica is back.",
                ExclusionCauses.CommandFor(s, s.Excluded.First()));
        }
        else if (s.NextLoss is { Outcome: LossOutcome.LosesData, Whose: [{ } only] } &&
            s.Deciding.Count() > 1)
        {
            (string mend, Advice command) = Shortfall.BringBack(s);
            yield return Findings.Of(FindingCode.OneCompleteReplica, Severity.Warning,
                $"only {only.Label} is sure to have every acknowledged write of volume {s.Volume}: if its " +
                "disk fails, some can be lost. Do not stop or change that node until another replica is in " +
                $"sync; {mend}.",
                command);
        }
    }

    private static IEnumerable<Finding> Copying(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Serving, CanServe: true, Spare: < 0 })
        {
            GroupStanding group = s.Groups.First(group => group.Spare < 0);
            IEnumerable<string> lagging = group.Members
                .Where(replica => replica is { Serves: true, IsInSync: false }).Select(one => one.Label);
            yield return Findings.Of(FindingCode.ServedWhileCopying, Severity.Warning,
                $"volume {s.Volume} is served more slowly, with {group.InSync} of the " +
                $"{Phrase.Count(group.WriteQuorum, "replica")} in sync that a write needs: a write to a " +
                $"region missing on {Phrase.Or(lagging)} waits while that region is copied first. Until " +
                $"the resync finishes, {Outlook.Meanwhile(s)}.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> JustMet(VolumeSituation s)
    {
        GroupStanding? group = s.Groups.FirstOrDefault(
            group => group.Spare == 0 &&
                (group.InSync < group.Replicas || s.Excluded.Any(one => !one.Decides)));
        if (s.Spare == 0 && group is not null && s.NextLoss is { Outcome: LossOutcome.StandsStill } next)
        {
            ReplicaStanding[] away = [.. group.Members.Where(one => !one.IsInSync).Union(s.Excluded)];
            yield return Findings.Of(FindingCode.QuorumJustMet, Severity.Warning,
                $"volume {s.Volume} has only {Phrase.Count(group.WriteQuorum, "replica")} of " +
                $"{group.InSync + away.Length} in sync, the minimum for a write: {next.Describe(s)}. Not " +
                $"in sync: {Phrase.And(away.Select(one => one.Away))}.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SingleReplica(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.Replicas == 1)
        {
            (string mend, Advice command) = OneMore(s);
            yield return Findings.Of(FindingCode.SingleReplica, Severity.Note,
                $"volume {s.Volume} has one replica, on node {group.Members[0].Node}: if that node fails, " +
                $"I/O stops, and if its disk fails, all data is lost. {mend}", command);
        }
    }

    private static IEnumerable<Finding> NoLoss(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.Replicas > 1 &&
            group.WriteQuorum == group.Replicas && ExclusionCauses.WhyNoLoss(s) is var (why, instead))
        {
            string then = s.Facts.OnQuorumLoss == QuorumLossPolicy.Suspend
                ? "suspends its writes" : "makes its writes fail";
            int majority = QuorumRule.MajorityOf(group.Replicas);
            (string mend, Advice command) = majority < group.Replicas
                ? ($"A write quorum of {majority} would be enough.",
                    WhenWritten(s, OperatorCommand.SetQuorum(s.Volume, majority)))
                : ($"{why} With a third replica, a majority is enough. {OneMore(s).Text}",
                    (s.NodeForReplica(_ => true) is null ? instead : null) ?? OneMore(s).Command);
            yield return Findings.Of(FindingCode.ToleratesNoLoss, Severity.Note,
                $"a write to volume {s.Volume} needs all of its {group.Replicas} replicas: the loss of any " +
                $"one {then}. Until that replica is back, you cannot attach the volume again or replace a " +
                $"replica. {mend}", command);
        }
    }

    private static IEnumerable<Finding> SingleAcknowledgement(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.Replicas > 1 && group.WriteQuorum == 1)
        {
            yield return Findings.Of(FindingCode.SingleAcknowledgement, Severity.Note,
                $"a write to volume {s.Volume} is acknowledged when one of its {group.Replicas} replicas " +
                "has it: if that replica's disk fails, an acknowledged write can be lost, and all replicas " +
                "must be reachable to attach the volume again.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SingleVolatile(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.WriteQuorum == 1 &&
            s.Facts.Acknowledges == Acknowledgement.Applied)
        {
            yield return Findings.Of(FindingCode.SingleVolatile, Severity.Note,
                $"a write to volume {s.Volume} is acknowledged when one replica has applied it, before it " +
                "reaches the disk: if that node loses power, acknowledged writes that were not flushed can " +
                "be lost. Flushed writes are kept.", OperatorCommand.Show(s.Volume));
        }
    }

    private static (string Text, Advice Command) OneMore(VolumeSituation s) =>
        s.NodeForReplica(_ => true) is { } node
        ? ($"Node {node} can hold another replica.", WhenWritten(s, OperatorCommand.AddReplica(s.Volume)))
        : ("No other node can hold a replica now; add a node to the cluster.", OperatorCommand.CreateToken);

    // Membership can change only while the volume accepts writes.
    private static Advice WhenWritten(VolumeSituation s, Advice command) =>
        s is { Phase: VolumePhase.Serving, IsCurrent: true, CanServe: true }
        ? command : OperatorCommand.Show(s.Volume);

    // During a membership change or an exclusion, N and W are about to change.
    private static bool IsSteady(VolumeSituation s, out GroupStanding group)
    {
        group = s.Groups[0];
        return s.Groups.Count == 1 && group.Replicas > 0 && !s.Excluded.Any() &&
            s.Phase is not (VolumePhase.Creating or VolumePhase.Deleting);
    }
}
