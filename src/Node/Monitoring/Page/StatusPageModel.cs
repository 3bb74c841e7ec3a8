using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring.Page;

/// <summary>
/// One look at the cluster, explained and sorted once. Each browser takes only the rows that it shows.
/// </summary>
internal sealed class StatusPageModel
{
    private const int ShownSnapshots = 10;

    private readonly ObservedCluster _observed;
    private readonly Dictionary<string, VolumeRecord> _records;
    private readonly VolumeRow[] _rows;
    private readonly ClusterPage _common;

    public StatusPageModel(ObservedCluster observed, ClusterView view)
    {
        _observed = observed;
        _records = view.Volumes.Zip(observed.State.Volumes)
            .ToDictionary(one => one.First.Name, one => one.Second, StringComparer.Ordinal);
        ExplainedVolume[] volumes = observed.Explain(view);
        _rows = [.. volumes.Select(one => new VolumeRow(one)).OrderBy(row => row.Rank())];
        _common = new ClusterPage
        {
            Cluster = view with
            {
                Volumes = [], Jobs = [.. view.Jobs.Where(job => job.Stage == JobStage.Running)],
                Health = new ClusterHealth(view, volumes, observed.Now).View(),
            },
            Troubles = view.Nodes.ToDictionary(
                node => node.Id, node => NodeTrouble.Of(node, observed.Now).ToArray()),
            Health = CountBy(row => row.Volume.Health),
            Backups = CountBy(row => row.Backup),
            SizeBytes = _rows.Sum(row => row.Volume.SizeBytes),
            UsedBytes = _rows.Sum(row => row.UsedBytes ?? 0),
            Unmeasured = _rows.Count(row => row.UsedBytes is null),
        };
    }

    public IReadOnlyList<NodeView> Nodes => _common.Cluster!.Nodes;

    public bool Has(string volume) => _records.ContainsKey(volume);

    /// <summary>The cluster with some of its volumes.</summary>
    /// <param name="filter">
    /// Words that must all match. A word matches a part of a volume's name, its health, the code of a
    /// finding, or a replica's stage; node:NAME matches the volumes that this node stores or serves,
    /// backup:STATE those whose backups are in that state, and KEY=VALUE those with this label.
    /// </param>
    /// <param name="limit">How many volumes at most.</param>
    public ClusterPage Select(string filter, int limit, VolumeOrder order = default)
    {
        string[] words = filter.ToLowerInvariant().Split(' ', StringSplitOptions.RemoveEmptyEntries);
        VolumeRow[] found = [.. _rows.Where(row => words.All(word => Matches(row, word)))];
        return _common with
        {
            Matching = found.Length,
            Volumes = [.. order.Sort(found).Take(limit).Select(WithSnapshots)],
        };
    }

    private Dictionary<string, int> CountBy(Func<VolumeRow, string> word) =>
        _rows.CountBy(word, StringComparer.Ordinal).ToDictionary(StringComparer.Ordinal);

    private VolumeRow WithSnapshots(VolumeRow row)
    {
        VolumeRecord volume = _records[row.Volume.Name];
        return row with
        {
            Snapshots =
            [
                .. volume.Snapshots.TakeLast(ShownSnapshots).Reverse().Select(one => new SnapshotRow(
                    one.Name, one.TakenAt, one.IsScheduled, StateOf(volume, one))),
            ],
        };
    }

    private SnapshotState StateOf(VolumeRecord volume, SnapshotRecord snapshot)
    {
        if (!snapshot.CopiesIn(_observed.State).Any())
        {
            return SnapshotState.Lost;
        }

        return snapshot.IsSafe(_observed.State, volume, _observed.ReachesDiskOf)
            ? SnapshotState.Safe : SnapshotState.AtRisk;
    }

    private static bool Matches(VolumeRow row, string word) => word.Split(':', 2) is ["node", string node]
        ? row.Volume.Attachment?.Node == node || row.Volume.Replicas.Any(replica => replica.Node == node)
        : row.Volume.Name.Contains(word, StringComparison.Ordinal) || row.HasState(word) ||
            ClaimLabels.ClaimOf(row.Volume.Labels)?.Contains(word, StringComparison.Ordinal) == true ||
            row.Volume.Labels?.Any(label =>
                word.Equals($"{label.Key}={label.Value}", StringComparison.OrdinalIgnoreCase)) == true ||
            row.Volume.Replicas.Any(replica => ValueWords.Of(replica.Stage) == word);
}

/// <summary>The nodes and volumes that a browser shows.</summary>
internal sealed record ClusterPage
{
    /// <summary>The verdict, nodes and running jobs; null if the daemon has no running node.</summary>
    public ClusterView? Cluster { get; init; }

    /// <summary>Whether the daemon has yet to create or join a cluster.</summary>
    public bool IsNew { get; init; }

    /// <summary>How many volumes have each health.</summary>
    public IReadOnlyDictionary<string, int>? Health { get; init; }

    /// <summary>How many volumes have each state of their backups.</summary>
    public IReadOnlyDictionary<string, int>? Backups { get; init; }

    /// <summary>What is wrong with each node, by its number.</summary>
    public IReadOnlyDictionary<uint, NodeTrouble[]>? Troubles { get; init; }

    /// <summary>The size of all volumes.</summary>
    public long SizeBytes { get; init; }

    /// <summary>The space that their data takes, counting one replica of each.</summary>
    public long UsedBytes { get; init; }

    /// <summary>How many volumes that sum leaves out, because their space is unknown.</summary>
    public int Unmeasured { get; init; }

    /// <summary>How many volumes match the filter.</summary>
    public int Matching { get; init; }

    /// <summary>The first of those.</summary>
    public IReadOnlyList<VolumeRow> Volumes { get; init; } = [];
}
