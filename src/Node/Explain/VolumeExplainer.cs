using Ublk.Node.Contracts;

namespace Ublk.Node.Explain;

/// <summary>
/// Says what a volume is like, why, what that means for its data and I/O, and what mends it.
/// </summary>
internal static class VolumeExplainer
{
    // Of two findings that are as bad as each other, the one comes first whose causes stand first.
    private static readonly Cause[] s_causes =
    [
        .. QuorumCauses.Now,
        .. AttachmentCauses.All,
        .. WriterCauses.All,
        .. FailoverCauses.All,
        .. ScrubCauses.All,
        .. ChangeCauses.All,
        .. ReplicaCauses.All,
        .. QuorumCauses.Numbers,
        .. ClusterCauses.All,
        .. PlacementCauses.All,
    ];

    /// <summary>What is so. Pure, and never fails, whatever the facts are.</summary>
    /// <param name="facts">All that is known.</param>
    /// <returns>The worst first; at least one.</returns>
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
        string spare = s.Spare > 0 ? $"{Phrase.Count(s.Spare, "replica")} may be lost, and I/O goes on."
            : "The loss of any one would stop its I/O.";
        return new Finding(FindingCode.Healthy, Severity.Ok,
            $"volume {s.Volume} is served on node {s.AttachedNode}, and {all} in sync. {spare}", null);
    }
}
