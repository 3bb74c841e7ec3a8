using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Explain;

/// <summary>Whether enough replicas are in sync, and what the numbers of the volume allow.</summary>
internal static class QuorumCauses
{
    /// <summary>What stops writes, slows them down, or puts them at risk.</summary>
    public static IReadOnlyList<Cause> Now { get; } = [Lost, OneComplete, Copying];

    /// <summary>What the numbers allow, the worst first.</summary>
    public static IReadOnlyList<Cause> Numbers { get; } =
        [JustMet, SingleReplica, NoLoss, SingleAcknowledgement, SingleVolatile];

    private static IEnumerable<Finding> Lost(VolumeSituation s)
    {
        if (s.Phase != VolumePhase.Serving || s.CanServe)
        {
            yield break;
        }

        (string mend, string command) = Shortfall.BringBack(s);
        string what = $"{Shortfall.ToWrite(s)}. Nothing that was acknowledged is lost by waiting; {mend}.";
        yield return s.Facts.Record.OnQuorumLoss == QuorumLossPolicy.Suspend
            ? new Finding(FindingCode.QuorumLostSuspended, Severity.Critical,
                $"volume {s.Volume} holds writes, and reads too once its lease has run out: {what}", command)
            : new Finding(FindingCode.QuorumLostFailing, Severity.Critical,
                $"writes to volume {s.Volume} fail with an I/O error, as its policy on the loss of a " +
                $"quorum asks for: {what}", command);
    }

    private static IEnumerable<Finding> OneComplete(VolumeSituation s)
    {
        if (s.NextLoss is { Outcome: LossOutcome.LosesData, Whose: [{ } only] } && s.Deciding.Count() > 1)
        {
            (string mend, string command) = Shortfall.BringBack(s);
            yield return new Finding(FindingCode.OneCompleteReplica, Severity.Warning,
                $"only {only.Label} is sure to have every acknowledged write of volume {s.Volume}: with " +
                "its disk some can be lost. Leave that node alone until another one is in sync; " +
                $"{mend}.",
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
            yield return new Finding(FindingCode.ServedWhileCopying, Severity.Warning,
                $"volume {s.Volume} goes on, slower, with {group.InSync} of the " +
                $"{Phrase.Count(group.WriteQuorum, "replica")} in sync that a write needs: a write to what " +
                $"{Phrase.Or(lagging)} still misses waits until that is copied, before all else. Until " +
                $"all is copied {Outlook.Meanwhile(s)}.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> JustMet(VolumeSituation s)
    {
        GroupStanding? group = s.Groups.FirstOrDefault(
            group => group.Spare == 0 && group.InSync < group.Replicas);
        if (s.Spare == 0 && group is not null && s.NextLoss is { Outcome: LossOutcome.StandsStill } next)
        {
            yield return new Finding(FindingCode.QuorumJustMet, Severity.Warning,
                $"volume {s.Volume} has just the {Phrase.Count(group.WriteQuorum, "replica")} in sync " +
                $"that a write needs, of {group.Replicas}: {next.Describe(s)}. Not in sync: " +
                $"{Phrase.And(NotInSync(group))}.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SingleReplica(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.Replicas == 1)
        {
            (string mend, string command) = OneMore(s);
            yield return new Finding(FindingCode.SingleReplica, Severity.Note,
                $"volume {s.Volume} has one replica, on node {group.Members[0].Node}: with that node its " +
                $"I/O stops, and with its disk all data are lost. {mend}", command);
        }
    }

    private static IEnumerable<Finding> NoLoss(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.Replicas > 1 && group.WriteQuorum == group.Replicas)
        {
            string then = s.Facts.Record.OnQuorumLoss == QuorumLossPolicy.Suspend
                ? "suspends its writes" : "makes its writes fail";
            int majority = group.Replicas / 2 + 1;
            (string mend, string command) = majority == group.Replicas ? OneMore(s)
                : ($"It would do to wait for {majority} of them.",
                    WhenWritten(s, OperatorCommand.SetQuorum(s.Volume, majority)));
            yield return new Finding(FindingCode.ToleratesNoLoss, Severity.Note,
                $"a write to volume {s.Volume} needs all of its {group.Replicas} replicas: the loss of " +
                $"any one {then}, and it cannot be attached anew, nor a replica be replaced, before that " +
                $"one is back. {mend}" + (majority == group.Replicas ? " Then a majority would do." : ""),
                command);
        }
    }

    private static IEnumerable<Finding> SingleAcknowledgement(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.Replicas > 1 && group.WriteQuorum == 1)
        {
            yield return new Finding(FindingCode.SingleAcknowledgement, Severity.Note,
                $"a write to volume {s.Volume} is acknowledged when one of its {group.Replicas} replicas " +
                "has it: with the disk of that one an acknowledged write can be lost, and all replicas " +
                "must be there to attach the volume anew.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> SingleVolatile(VolumeSituation s)
    {
        if (IsSteady(s, out GroupStanding group) && group.WriteQuorum == 1 &&
            s.Facts.Record.Acknowledges == Acknowledgement.Applied)
        {
            yield return new Finding(FindingCode.SingleVolatile, Severity.Note,
                $"a write to volume {s.Volume} is acknowledged when one replica has applied it, before it " +
                "is on its disk: when that node loses power, acknowledged writes that were not flushed " +
                "can be lost. Flushed ones are kept.", OperatorCommand.Show(s.Volume));
        }
    }

    private static (string Text, string Command) OneMore(VolumeSituation s) =>
        s.NodeForReplica(_ => true) is { } node
        ? ($"Node {node} could have one more.", WhenWritten(s, OperatorCommand.AddReplica(s.Volume)))
        : ("No other node could have one more now; let one join the cluster.", OperatorCommand.CreateToken);

    // Who decides can be changed while writes go on, and not before.
    private static string WhenWritten(VolumeSituation s, string command) =>
        s is { Phase: VolumePhase.Serving, IsCurrent: true, CanServe: true }
        ? command : OperatorCommand.Show(s.Volume);

    private static IEnumerable<string> NotInSync(GroupStanding group) =>
        group.Members.Where(replica => !replica.IsInSync).Select(replica => replica.Away);

    // During a change the numbers are about to be others.
    private static bool IsSteady(VolumeSituation s, out GroupStanding group)
    {
        group = s.Groups[0];
        return s.Groups.Count == 1 && group.Replicas > 0 &&
            s.Phase is not (VolumePhase.Creating or VolumePhase.Deleting);
    }
}
