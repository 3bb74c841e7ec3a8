using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>The effect of losing a replica of a served volume, most severe last.</summary>
internal enum LossOutcome
{
    /// <summary>I/O continues, at most after a pause in which the replica is excluded.</summary>
    GoesOn,
    /// <summary>I/O continues; a write to a missing region waits until the region is copied.</summary>
    GoesOnSlower,
    /// <summary>I/O waits, or fails, until the replica is back; nothing is lost.</summary>
    StandsStill,
    /// <summary>Losing the replica's disk can lose acknowledged writes.</summary>
    LosesData,
}

/// <summary>What would happen if a served volume lost one more replica.</summary>
/// <param name="Whose">The replicas whose loss has that outcome.</param>
internal sealed record NextLoss(LossOutcome Outcome, IReadOnlyList<ReplicaStanding> Whose)
{
    /// <summary>Whether I/O goes on only because the volume would exclude the lost replica.</summary>
    public bool Excludes { get; private init; }

    /// <summary>Computes the outcome; null while the volume is not served.</summary>
    public static NextLoss? Of(VolumeSituation s)
    {
        List<ReplicaStanding> there = [.. s.Deciding.Where(replica => replica.IsOpen)];
        if (s.Phase != VolumePhase.Serving || there.Count == 0)
        {
            return null;
        }

        LossOutcome worst = there.Max(replica => Of(s, replica));
        return new NextLoss(worst, [.. there.Where(replica => Of(s, replica) == worst)])
        {
            Excludes = worst == LossOutcome.GoesOn && s.Spare <= 0,
        };
    }

    /// <summary>Describes the outcome in a clause that can follow "until then".</summary>
    public string Describe(VolumeSituation s)
    {
        string who = Whose.Count > 1 ? "one more replica" : Whose[0].Label;
        return Outcome switch
        {
            LossOutcome.GoesOn when Excludes =>
                "the loss of one more replica pauses I/O for a few seconds, and the others go on",
            LossOutcome.GoesOn => $"I/O can survive the loss of {Phrase.Count(s.Spare, "more replica")}",
            LossOutcome.GoesOnSlower =>
                $"the loss of {who} slows writes down but does not stop them",
            LossOutcome.StandsStill => $"the loss of {who} " +
                (s.Facts.OnQuorumLoss == QuorumLossPolicy.Suspend
                    ? "suspends writes" : "makes writes fail"),
            _ when s.Lone is { } lone => Outlook.Alone(s, lone),
            _ => $"the loss of the disk of {who} can lose acknowledged writes",
        };
    }

    private static LossOutcome Of(VolumeSituation s, ReplicaStanding lost)
    {
        if (s.Groups.All(group => LosesData(group, lost)))
        {
            return LossOutcome.LosesData;
        }

        return s.EffectOfLosing(lost.Node) switch
        {
            AbsenceEffect.Standstill => LossOutcome.StandsStill,
            AbsenceEffect.Slower => LossOutcome.GoesOnSlower,
            _ => LossOutcome.GoesOn,
        };
    }

    // An acknowledged write is on W disks, and on every replica that is in sync.
    private static bool LosesData(GroupStanding group, ReplicaStanding lost) =>
        lost.IsInSync && group.Members.Contains(lost) &&
        (group.WriteQuorum == 1 || group.InSync == 1) &&
        group.Members.Count(other => other.HasLostFiles) + 1 >= group.WriteQuorum;
}
