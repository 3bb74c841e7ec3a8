using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Metadata;

namespace Ublk.Node.Explain;

/// <summary>Changes of who decides, and of the size, that are not over.</summary>
internal static class ChangeCauses
{
    /// <summary>The worst first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Members, Size, Pending];

    private static IEnumerable<Finding> Members(VolumeSituation s)
    {
        if (s.Phase is VolumePhase.Creating or VolumePhase.Deleting ||
            s.Facts.Record.Configuration.Next is not { } next)
        {
            yield break;
        }

        GroupRecord former = s.Facts.Record.Configuration.Group;
        string what = $"who decides for volume {s.Volume} is being changed, from replicas " +
            $"{Numbers(former)} to {Numbers(next)}: until that is over, W of both groups must have every " +
            "write";
        if (s.Phase != VolumePhase.Serving)
        {
            yield return new Finding(FindingCode.ChangeUnderWay, Severity.Note,
                $"{what}, and max(R, W) of both must answer to attach it. It goes on once the volume is " +
                "served.",
                OperatorCommand.Show(s.Volume));
        }
        else if (!s.CanServe)
        {
            (string mend, string command) = Shortfall.BringBack(s);
            yield return new Finding(FindingCode.ChangeStuck, Severity.Warning,
                $"{what}. It is stuck: {Shortfall.ToWrite(s)}. It can neither go on nor back before; {mend}.",
                command);
        }
        else
        {
            yield return new Finding(FindingCode.ChangeUnderWay, Severity.Note,
                $"{what}. Nothing is to be done.", OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Size(VolumeSituation s)
    {
        long wanted = s.Facts.Record.Configuration.SizeBytes;
        if (s is { Phase: VolumePhase.Serving, Writer.SizeBytes: { } now } && now < wanted)
        {
            yield return new Finding(FindingCode.SizeChange, Severity.Note,
                $"volume {s.Volume} grows from {Sizes.Format(now)} to {Sizes.Format(wanted)}: the " +
                "new size counts when W replicas and all that follow have it. " + (!s.CanServe
                    ? $"It waits: {Shortfall.ToWrite(s)}." : "I/O goes on meanwhile."),
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Pending(VolumeSituation s)
    {
        VolumeRecord record = s.Facts.Record;
        bool isToldElsewhere = s.Writer?.SizeBytes < record.Configuration.SizeBytes;
        if (record.Standing == VolumeStanding.Ready && record.Configuration.Next is null &&
            record.InForce < record.Configuration.Number && !isToldElsewhere)
        {
            yield return new Finding(FindingCode.ConfigurationPending, Severity.Note,
                $"configuration {record.Configuration.Number} of volume {s.Volume} is recorded, and " +
                $"{record.InForce} is known to be in force: " + (s.Phase == VolumePhase.Serving
                    ? "W replicas have still to be told."
                    : "it comes into force when the volume is served.") +
                " No other change can begin before.", OperatorCommand.Show(s.Volume));
        }
    }

    private static string Numbers(GroupRecord group) =>
        Phrase.And(group.Replicas.Select(id => id.ToString()));
}
