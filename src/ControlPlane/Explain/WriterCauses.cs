using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Primary;

namespace Ublk.ControlPlane.Explain;

/// <summary>Findings about the stage of an attached volume's writer.</summary>
internal static class WriterCauses
{
    /// <summary>The causes, most severe first.</summary>
    public static IReadOnlyList<Cause> All { get; } =
        [Ended, Beginning, LeaseLost];

    private static IEnumerable<Finding> Beginning(VolumeSituation s) =>
        s.Phase == VolumePhase.Beginning && ExclusionCauses.Forgotten(s) is { } why
        ?
        [
            Findings.Of(FindingCode.WriterFailed, Severity.Critical,
                $"node {s.AttachedNode} cannot begin to serve volume {s.Volume}: {why}",
                OperatorCommand.Show(s.Volume)),
        ]
        : [.. Failed(s), .. Claiming(s), .. Reconciling(s)];

    private static IEnumerable<Finding> Ended(VolumeSituation s)
    {
        if (s.Phase == VolumePhase.Ended)
        {
            yield return Findings.Of(FindingCode.WriterEnded, Severity.Critical,
                $"volume {s.Volume} is not served: the writer of node {s.AttachedNode} has ended in epoch " +
                $"{s.Writer!.Epoch}{Phrase.InParentheses(s.Writer.Problem)}, but the metadata still lists " +
                "the volume as attached there. I/O on its device fails. Detach it, then attach it where it " +
                "is needed; no flushed write is lost.",
                s.IsCurrent ? OperatorCommand.Detach(s.Volume) : OperatorCommand.Status);
        }
    }

    private static IEnumerable<Finding> Failed(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Beginning, Writer.Stage: PrimaryStage.Failed })
        {
            string why = WhyFailed(s);
            yield return Findings.Of(FindingCode.WriterFailed, Severity.Critical,
                $"node {s.AttachedNode} could not begin to serve volume {s.Volume} in epoch " +
                $"{s.Writer.Epoch}: {why}. It retries automatically; I/O waits, and nothing is lost. Check " +
                "the daemon's log on that node.", OperatorCommand.Journal(s.AttachedNode!));
        }
    }

    private static string WhyFailed(VolumeSituation s)
    {
        if (s.Writer!.Problem is { } problem)
        {
            return Phrase.OneLine(problem);
        }

        if (s.CanRecover)
        {
            return "a higher epoch is promised, or a replica became unavailable during startup";
        }

        return Shortfall.ToBegin(s);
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
            yield return Findings.Of(FindingCode.ClaimingNoEpoch, Severity.Critical,
                $"node {s.AttachedNode} cannot begin to serve volume {s.Volume}: it could not get an epoch " +
                $"from the cluster's metadata ({Phrase.OneLine(problem)}). I/O waits, and resumes " +
                "automatically when the metadata is available." + (s.CanRecover ? "" : Shortfall.WayOut(s)),
                OperatorCommand.Status);
        }
        else if (!s.CanRecover)
        {
            (string mend, Advice command) = Shortfall.BringBack(s);
            yield return Findings.Of(
                s.CanPromise ? FindingCode.ClaimingMemoryLost : FindingCode.ClaimingTooFew, Severity.Critical,
                $"{what}, but cannot get it: {Shortfall.ToBegin(s)}. I/O waits, and no replica is changed " +
                $"meanwhile; {mend}.{Shortfall.WayOut(s)}",
                command);
        }
        else if (!s.CanPromise)
        {
            yield return Findings.Of(FindingCode.Claiming, Severity.Warning,
                $"{what}, in order to exclude those that are away. I/O waits, and no acknowledged write is " +
                $"lost.{ExclusionCauses.WhyItWaits(s)}", OperatorCommand.Show(s.Volume));
        }
        else
        {
            yield return Findings.Of(FindingCode.Claiming, Severity.Warning,
                $"{what}: {s.Groups.Min(group => group.Answering)} are reachable and " +
                $"{s.Groups.Max(group => group.PromiseQuorum)} are needed. They answer when the previous " +
                "writer's lease has expired (2 s at most), which prevents stale reads. I/O waits and " +
                "resumes automatically; no acknowledged write is lost.",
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
                PrimaryStage.Configuring => "is sending the membership and size of volume {0} to replicas",
                PrimaryStage.Comparing => "is comparing the replicas of volume {0}",
                PrimaryStage.Reconciling => "is reconciling the writes to volume {0} that were in flight " +
                    "when its last writer ended",
                PrimaryStage.Starting => "is starting epoch {1} of volume {0} on its replicas and frontends",
                _ => "is starting volume {0}, at a stage that only its newer release knows",
            };
            yield return Findings.Of(FindingCode.Reconciling, Severity.Warning,
                $"node {s.AttachedNode} {string.Format(what, s.Volume, s.Writer.Epoch)}. I/O waits until " +
                "that is done, then resumes automatically.",
                s.Writer.Stage == PrimaryStage.Starting
                    ? OperatorCommand.Journal(s.AttachedNode!) : OperatorCommand.Show(s.Volume));
        }
    }

    private static IEnumerable<Finding> LeaseLost(VolumeSituation s)
    {
        if (s is { Phase: VolumePhase.Serving, Writer.LacksLease: true, CanServe: true })
        {
            yield return Findings.Of(FindingCode.LeaseLost, Severity.Critical,
                $"node {s.AttachedNode} has no lease to read volume {s.Volume}, although enough replicas " +
                "are in sync: they answer too late, or a clock is wrong. Reads wait to avoid returning " +
                "stale data. Check the load on the nodes and their daemons' logs." +
                (s.Facts.Record.IsChanging && !s.CanRecover ? Shortfall.WayOut(s) : ""),
                OperatorCommand.Journal(s.AttachedNode!));
        }
    }
}
