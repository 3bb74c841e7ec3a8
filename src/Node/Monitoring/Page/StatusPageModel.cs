using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring.Page;

/// <summary>
/// One look at the cluster, explained and sorted once. Each browser takes only the rows that it shows.
/// </summary>
internal sealed class StatusPageModel
{
    private readonly HashSet<string> _names;
    private readonly Explanation[] _rows;
    private readonly ClusterPage _common;

    public StatusPageModel(ObservedCluster observed, ClusterView view)
    {
        _rows =
        [
            .. observed.State.Volumes.Zip(view.Volumes, (record, volume) =>
                new Explanation(volume, VolumeExplainer.Explain(observed.FactsOf(record, volume))))
                .OrderBy(RankOf),
        ];
        _names = view.Volumes.Select(volume => volume.Name).ToHashSet(StringComparer.Ordinal);
        _common = new ClusterPage
        {
            Cluster = view with
            {
                Volumes = [], Jobs = [.. view.Jobs.Where(job => job.Stage == JobStage.Running)],
            },
            Health = _rows.CountBy(row => row.Volume.Health, StringComparer.Ordinal)
                .ToDictionary(StringComparer.Ordinal),
            Troubled = _rows.Count(IsTroubled),
        };
    }

    public IReadOnlyList<NodeView> Nodes => _common.Cluster!.Nodes;

    public bool Has(string volume) => _names.Contains(volume);

    /// <summary>The cluster with some of its volumes, trouble first.</summary>
    /// <param name="filter">
    /// Words that must all match. A word matches a part of a volume's name, its health, the code of a
    /// finding, or a replica's stage; node:NAME matches the volumes that this node stores or serves, and
    /// KEY=VALUE those with this label.
    /// </param>
    /// <param name="limit">How many volumes at most.</param>
    public ClusterPage Select(string filter, int limit)
    {
        string[] words = filter.ToLowerInvariant().Split(' ', StringSplitOptions.RemoveEmptyEntries);
        Explanation[] found = [.. _rows.Where(row => words.All(word => Matches(row, word)))];
        return _common with { Matching = found.Length, Volumes = [.. found.Take(limit)] };
    }

    private static bool IsTroubled(Explanation row) =>
        row.Findings[0].Severity is Severity.Critical or Severity.Warning;

    // A resync comes before other warnings, so that its progress is on the screen. Notes change no order.
    private static int RankOf(Explanation row)
    {
        if (row.Findings[0].Severity == Severity.Critical)
        {
            return 0;
        }

        if (row.Volume.Replicas.Any(replica => replica.MissingRegions > 0))
        {
            return 1;
        }

        if (row.Volume.Health is VolumeHealth.Degraded or VolumeHealth.Suspended or VolumeHealth.Unknown)
        {
            return 2;
        }

        return IsTroubled(row) ? 3 : 4;
    }

    private static bool Matches(Explanation row, string word) => word.Split(':', 2) is ["node", string node]
        ? row.Volume.Attachment?.Node == node || row.Volume.Replicas.Any(replica => replica.Node == node)
        : row.Volume.Name.Contains(word, StringComparison.Ordinal) || row.Volume.Health == word ||
            row.Findings.Any(finding => finding.Code == word) ||
            ClaimLabels.ClaimOf(row.Volume.Labels)?.Contains(word, StringComparison.Ordinal) == true ||
            row.Volume.Labels?.Any(label =>
                word.Equals($"{label.Key}={label.Value}", StringComparison.OrdinalIgnoreCase)) == true ||
            row.Volume.Replicas.Any(replica => ValueWords.Of(replica.Stage) == word);
}

/// <summary>The nodes and volumes that a browser shows.</summary>
internal sealed record ClusterPage
{
    /// <summary>Nodes and running jobs, without volumes; null if the daemon has no running node.</summary>
    public ClusterView? Cluster { get; init; }

    /// <summary>Whether the daemon has yet to create or join a cluster.</summary>
    public bool IsNew { get; init; }

    /// <summary>How many volumes have each health.</summary>
    public IReadOnlyDictionary<string, int>? Health { get; init; }

    /// <summary>How many volumes have a warning or a critical finding.</summary>
    public int Troubled { get; init; }

    /// <summary>How many volumes match the filter.</summary>
    public int Matching { get; init; }

    /// <summary>The first of those.</summary>
    public IReadOnlyList<Explanation> Volumes { get; init; } = [];
}
