using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Explain;

/// <summary>What the cluster does, has done or would do about a volume without an operator.</summary>
internal static class FailoverCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } = [Acts, Manual, FailedOver];

    private static IEnumerable<Finding> Acts(VolumeSituation s)
    {
        if (s.Facts.Control is { } text)
        {
            yield return Findings.Of(FindingCode.ControlActs, Severity.Note,
                $"the cluster is handling volume {s.Volume} automatically: {Phrase.OneLine(text)}.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Manual(VolumeSituation s)
    {
        if (s is not { Phase: VolumePhase.Silent, IsCurrent: true } ||
            s.Facts.Record.Failover != FailoverPolicy.Manual)
        {
            yield break;
        }

        string waits = $"volume {s.Volume} waits for an operator: its failover is manual.";

        // An automatic failover would move the disk of a virtual machine, but not the machine.
        yield return s.Facts.Record.Attachment?.VhostUser is not null
            ? Findings.Of(FindingCode.FailoverManual, Severity.Note, waits, advice: null)
            : Findings.Of(FindingCode.FailoverManual, Severity.Note,
                $"{waits} With automatic failover, the cluster attaches it to another node as soon as " +
                "enough replicas are reachable.", OperatorCommand.FailOver(s.Volume));
    }

    private static IEnumerable<Finding> FailedOver(VolumeSituation s)
    {
        if (s.Facts.Record.Attachment is { Reason: { } reason } && s.AttachedNode is { } node)
        {
            yield return Findings.Of(FindingCode.FailedOver, Severity.Note,
                $"the cluster has attached volume {s.Volume} to node {node} by itself: " +
                $"{Phrase.OneLine(reason)}.", OperatorCommand.Show(s.Volume));
        }
    }
}
