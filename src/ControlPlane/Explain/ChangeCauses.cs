using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>Unfinished changes of a volume's membership or size.</summary>
internal static class ChangeCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Members, Size, Pending];

    private static IEnumerable<Finding> Members(VolumeSituation s)
    {
        // The writer takes replicas out and back by itself; ExclusionCauses tells of that.
        if (s.Phase is VolumePhase.Creating or VolumePhase.Deleting || s.Excluded.Any() ||
            s.Facts.Record.Configuration.Next is not { } next)
        {
            yield break;
        }

        GroupRecord former = s.Facts.Record.Configuration.Group;
        string what = $"the membership of volume {s.Volume} is changing from replicas {Numbers(former)} to " +
            $"{Numbers(next)}: until the change finishes, every write needs a write quorum (W) in both " +
            "groups";
        if (s.Phase != VolumePhase.Serving)
        {
            yield return Findings.Of(FindingCode.ChangeUnderWay, Severity.Note,
                $"{what}, and attaching needs max(R, W) reachable replicas in both. The change continues " +
                "once the volume is served.",
                OperatorCommand.Show(s.Volume));
        }
        else if (!s.CanServe && !s.Survival.GoesOn)
        {
            (string mend, Advice command) = Shortfall.BringBack(s);
            yield return Findings.Of(FindingCode.ChangeStuck, Severity.Warning,
                $"{what}. The change is stuck: {Shortfall.ToWrite(s)}. It can neither finish nor be undone " +
                $"without them; {mend}.",
                command);
        }
        else
        {
            yield return Findings.Of(FindingCode.ChangeUnderWay, Severity.Note,
                $"{what}. No action is needed.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Size(VolumeSituation s)
    {
        long wanted = s.Facts.Record.Configuration.SizeBytes;
        if (s is { Phase: VolumePhase.Serving, Writer.SizeBytes: { } now } && now < wanted)
        {
            yield return Findings.Of(FindingCode.SizeChange, Severity.Note,
                $"volume {s.Volume} is growing from {Sizes.Format(now)} to {Sizes.Format(wanted)}: the new " +
                "size takes effect when a write quorum and all replicas that receive writes have " +
                "it. " + (!s.CanServe
                    ? $"The resize is waiting: {Shortfall.ToWrite(s)}." : "I/O continues meanwhile."),
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Pending(VolumeSituation s)
    {
        VolumeRecord record = s.Facts.Record;
        bool isToldElsewhere = s.Writer?.SizeBytes < record.Configuration.SizeBytes || s.Excluded.Any();
        if (record.Standing == VolumeStanding.Ready && record.Configuration.Next is null &&
            record.InForce < record.Configuration.Number && !isToldElsewhere)
        {
            // The writer still needs the old group, but a new one begins with the recorded configuration.
            string wayOut = s is not { Phase: VolumePhase.Serving, Writer.LacksLease: true, CanRecover: true }
                ? "" : " If a replica that has just left does not return, " +
                    $"{OperatorCommand.RestartDaemon(s.AttachedNode!)} goes on without it.";
            yield return Findings.Of(FindingCode.ConfigurationPending, Severity.Note,
                $"configuration {record.Configuration.Number} of volume {s.Volume} is recorded, but the " +
                $"last one known to be in force is {record.InForce}: " + (s.Phase == VolumePhase.Serving
                    ? "a write quorum of replicas has yet to receive the new one."
                    : "the new one takes effect when the volume is served.") +
                $" No other change can begin until then.{wayOut}", OperatorCommand.Show(s.Volume));
        }
    }

    private static string Numbers(GroupRecord group) =>
        Phrase.And(group.Replicas.Select(id => id.ToString()));
}
