using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.ControlPlane.Explain;

/// <summary>Explains a volume's state: the cause, the effect on data and I/O, and the remedy.</summary>
internal static class VolumeExplainer
{
    // Findings of equal severity keep the order of this list.
    private static readonly Cause[] s_causes =
    [
        .. QuorumCauses.Now,
        .. AttachmentCauses.All,
        .. SharingCauses.All,
        .. WriterCauses.All,
        .. NvmeCauses.All,
        .. ServiceCauses.All,
        .. FailoverCauses.All,
        .. ScrubCauses.All,
        .. ExclusionCauses.All,
        .. ChangeCauses.All,
        .. ReplicaCauses.All,
        .. QuorumCauses.Numbers,
        .. ClusterCauses.All,
        .. MaintenanceCauses.All,
        .. PlacementCauses.All,
        .. PolicyCauses.All,
        .. StandbyCauses.All,
        .. SnapshotCauses.All,
        .. ScheduleCauses.All,
        .. BackupCauses.All,
    ];

    /// <summary>Returns the findings. Pure, and never throws, whatever the facts are.</summary>
    /// <returns>At least one finding, most severe first.</returns>
    public static IReadOnlyList<Finding> Explain(VolumeFacts facts)
    {
        var situation = new VolumeSituation(facts);
        List<Finding> findings = [.. s_causes.SelectMany(cause => cause(situation))];
        if (findings.All(finding => finding.Severity == Severity.Note))
        {
            findings.Add(Healthy(situation));
        }

        return [.. findings.OrderBy(finding => Severity.RankOf(finding.Severity))];
    }

    private static Finding Healthy(VolumeSituation s)
    {
        int replicas = s.Deciding.Count();
        string all = replicas == 1 ? "its one replica is" : $"all of its {replicas} replicas are";
        string spare = ToleranceOf(s);
        return Findings.Of(FindingCode.Healthy, Severity.Ok,
            $"volume {s.Volume} is served on node {s.AttachedNode}, and {all} in sync. {spare}", null);
    }

    private static string ToleranceOf(VolumeSituation s)
    {
        if (s.Spare > 0)
        {
            return $"I/O can survive the loss of {Phrase.Count(s.Spare, "replica")}.";
        }

        if (s.NextLoss is { Excludes: true })
        {
            return "If one is lost, I/O pauses for a few seconds and goes on without it.";
        }

        return "The loss of any replica would stop its I/O.";
    }
}
