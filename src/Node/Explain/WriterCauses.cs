using Ublk.Node.Contracts;
using Ublk.Replication.Primary;

namespace Ublk.Node.Explain;

/// <summary>How far the writer of an attached volume is.</summary>
internal static class WriterCauses
{
    /// <summary>The worst first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [Ended, Failed, Claiming, LeaseLost, Reconciling];

    private static IEnumerable<Finding> Ended(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Ended)
        {
            yield return new Finding(FindingCode.WriterEnded, Severity.Critical,
                $"volume {s.Volume} is not served: the writer of node {s.AttachedNode} has ended in epoch " +
                $"{s.Writer!.Epoch}{Phrase.InParentheses(s.Writer.Problem)}, and the metadata still have " +
                "it attached there. I/O of its device fails. Detach it, then attach it where it is " +
                "needed; no acknowledged write is lost by that.",
                s.IsCurrent ? OperatorCommand.Detach(s.Volume) : OperatorCommand.ShowMetadata);
        }
    }

    private static IEnumerable<Finding> Failed(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Beginning, Writer.Stage: PrimaryStage.Failed })
        {
            string why = s.Writer.Problem is { } problem ? Phrase.OneLine(problem)
                : s.CanRecover ? "a higher epoch is promised, or a replica went away in the middle"
                : Shortfall.ToBegin(s);
            yield return new Finding(FindingCode.WriterFailed, Severity.Critical,
                $"node {s.AttachedNode} could not begin to serve volume {s.Volume} in epoch " +
                $"{s.Writer.Epoch}: {why}. It tries again by itself; I/O waits, and nothing is lost. See " +
                "there what its daemon says.", OperatorCommand.Journal);
        }
    }

    private static IEnumerable<Finding> Claiming(VolumeSituation s)
    {
        if (s is not { Phase: VolumePhase.Beginning, Writer: { Stage: PrimaryStage.Claiming } writer })
        {
            yield break;
        }

        string what = writer.HasRestarted
            ? $"the daemon of node {s.AttachedNode} has restarted, and asks the replicas of volume " +
            $"{s.Volume} for epoch {writer.Epoch}"
            : $"node {s.AttachedNode} asks the replicas of volume {s.Volume} for epoch {writer.Epoch}";
        if (writer.Problem is { } problem)
        {
            yield return new Finding(FindingCode.ClaimingNoEpoch, Severity.Critical,
                $"node {s.AttachedNode} cannot begin to serve volume {s.Volume}: it has no epoch, which " +
                $"the cluster's metadata give out ({Phrase.OneLine(problem)}). I/O waits; it goes on by " +
                "itself when they answer.", OperatorCommand.ShowMetadata);
        }
        else if (!s.CanRecover)
        {
            (string mend, string command) = Shortfall.BringBack(s);
            yield return new Finding(
                s.CanPromise ? FindingCode.ClaimingMemoryLost : FindingCode.ClaimingTooFew, Severity.Critical,
                $"{what}, and cannot have it: {Shortfall.ToBegin(s)}. I/O waits, and no replica is changed " +
                $"before; {mend}.",
                command);
        }
        else
        {
            yield return new Finding(FindingCode.Claiming, Severity.Warning,
                $"{what}: {s.Groups.Min(group => group.Answering)} are there and " +
                $"{s.Groups.Max(group => group.PromiseQuorum)} are needed. They answer when the lease of a " +
                "former writer has run out, so that it reads nothing old: 2 s at most. I/O waits; it goes " +
                "on by itself, and no acknowledged write is lost.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> Reconciling(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Beginning &&
            s.Writer!.Stage is not (PrimaryStage.Claiming or PrimaryStage.Failed))
        {
            string what = s.Writer.Stage switch
            {
                PrimaryStage.Configuring => "tells the replicas of volume {0} who decides, and its size",
                PrimaryStage.Comparing => "compares what the replicas of volume {0} have",
                PrimaryStage.Reconciling => "makes the replicas of volume {0} agree on what was being " +
                    "written when its last writer ended",
                PrimaryStage.Starting => "has the replicas of volume {0} record that epoch {1} begins",
                _ => "begins to serve volume {0}, in a way that only its newer program knows",
            };
            yield return new Finding(FindingCode.Reconciling, Severity.Warning,
                $"node {s.AttachedNode} {string.Format(what, s.Volume, s.Writer.Epoch)}. I/O waits until " +
                "that is done; it goes on by itself.",
                OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> LeaseLost(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Serving, Writer.LacksLease: true, CanServe: true })
        {
            yield return new Finding(FindingCode.LeaseLost, Severity.Critical,
                $"node {s.AttachedNode} has no lease to read volume {s.Volume}, although enough replicas " +
                "are in sync: they answer too late, or a clock is wrong. Reads wait, so that none is old. " +
                "Look at the load of the nodes and at what their daemons say.", OperatorCommand.Journal);
        }
    }
}
