using Ublk.Common;

namespace Ublk.Csi.Provisioning;

/// <summary>
/// The backups that a claim may restore. In another cluster, its namespace may be another tenant's.
/// </summary>
/// <param name="Cluster">The ID of the storage cluster that must have made them; null for any.</param>
/// <param name="Volumes">The IDs of its volumes, whose backups count even without its label.</param>
internal sealed record BackupScope(string Namespace, string? Cluster, IReadOnlyCollection<string> Volumes)
{
    /// <param name="labels">Those that the backup's volume had.</param>
    public bool Has(IReadOnlyDictionary<string, string> labels, string volumeId) =>
        labels.GetValueOrDefault(ClaimLabels.Namespace) == Namespace &&
        (Cluster is null || labels.GetValueOrDefault(DriverNames.ClusterLabel) == Cluster ||
            Volumes.Contains(volumeId, StringComparer.Ordinal));

    /// <summary>The refusal, which is the same whether or not somebody else has such a backup.</summary>
    public CommandException Lacks(string wanted)
    {
        string problem = $"the repository has no backup {wanted} from the namespace {Namespace}";
        return Cluster is null ? new(ExitCode.NotFound, problem)
            : new(ExitCode.NotFound, $"{problem} of this storage cluster",
                "for those of other clusters, an administrator must set the chart's value " +
                "backup.restoreFromAnyCluster=true");
    }
}
