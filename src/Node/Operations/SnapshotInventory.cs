using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Operations;

/// <summary>A snapshot, and the node that has it.</summary>
internal sealed record FoundSnapshot(NodeRecord Node, StoredSnapshot Stored)
{
    public SnapshotRecord Record => Stored.Record;

    public SnapshotView View => new()
    {
        Volume = Record.Volume, Name = Record.Name, Node = Node.Name, TakenAt = Record.TakenAt,
        SizeBytes = Record.SizeBytes, Mark = Record.Mark, Method = Record.Method,
        Consistency = Record.Consistency, OwnBytes = Stored.OwnBytes, IsScheduled = Record.IsScheduled,
        Group = Record.Group,
    };
}

/// <summary>The snapshots on some nodes. The metadata does not know them.</summary>
/// <param name="Cluster">The metadata, and the reports of those nodes.</param>
/// <param name="Reports">By the number of a node that has answered.</param>
/// <param name="Unanswered">The names of the nodes that may have more.</param>
internal sealed record SnapshotInventory(
    ObservedCluster Cluster, IReadOnlyDictionary<uint, SnapshotStoreReport> Reports,
    IReadOnlyList<string> Unanswered)
{
    private const int MostNamed = 10;

    /// <summary>The snapshots of the volumes that exist: by volume, then oldest first.</summary>
    public IReadOnlyList<FoundSnapshot> All => field ??=
    [
        .. Reports.SelectMany(report => report.Value.Snapshots.Select(
                stored => new FoundSnapshot(Cluster.State.Node(report.Key)!, stored)))
            .Join(
                Cluster.State.Volumes, found => found.Record.Replica.Volume, volume => volume.Id,
                (found, volume) =>
                    found with { Stored = found.Stored with { Record = found.Record.Of(volume) } },
                StringComparer.Ordinal)
            .OrderBy(found => found.Record.Volume, StringComparer.Ordinal)
            .ThenBy(found => found.Record.TakenAt),
    ];

    /// <summary>Whether a node's program is from before snapshots.</summary>
    public static bool IsOld(NodeReport? report) =>
        report is not null && (report.Level ?? 0) < ClusterRules.BackupsLevel;

    /// <summary>Asks some nodes.</summary>
    /// <param name="volume">The ID of a volume; null for all.</param>
    /// <param name="isAsked">Chooses the nodes.</param>
    public static async Task<SnapshotInventory> AskAsync(
        ClusterAccess cluster, ClusterState state, string? volume, Func<NodeRecord, bool> isAsked,
        CancellationToken cancellationToken)
    {
        ObservedCluster look = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, isAsked, QueryTimeout.Long, cancellationToken);
        (NodeRecord Node, SnapshotStoreReport? Report)[] answers = await Task.WhenAll(state.Nodes
            .Where(node => node.IsMember && isAsked(node) && !IsOld(look.ReportOf(node.Id)))
            .Select(async node =>
            {
                try
                {
                    return (node, look.ReportOf(node.Id) is null ? null : await cluster.Node.Rpcs
                        .AskAsync(node, SnapshotRpcs.List, new PeerListRequest(volume), cancellationToken));
                }
                catch (CommandException)
                {
                    return (node, (SnapshotStoreReport?)null);
                }
            }));
        return new SnapshotInventory(
            look,
            answers.Where(one => one.Report is not null).ToDictionary(one => one.Node.Id, one => one.Report!),
            [.. answers.Where(one => one.Report is null).Select(one => one.Node.Name)]);
    }

    /// <summary>
    /// Refuses to remove replicas that have snapshots. A node that does not answer stops nothing: its
    /// replicas must be replaceable, and their files stay as orphans.
    /// </summary>
    /// <param name="leaves">Whether a replica of that node is to leave.</param>
    public static async Task GuardAsync(
        ClusterAccess cluster, uint node, Func<ReplicaName, bool> leaves, CancellationToken cancellationToken)
    {
        SnapshotInventory inventory = await AskAsync(
            cluster, cluster.Metadata.State, null, one => one.Id == node, cancellationToken);
        FoundSnapshot[] lost = [.. inventory.All.Where(one => leaves(one.Record.Replica))];
        if (lost.Length > 0)
        {
            throw new CommandException(ExitCode.Busy,
                $"nothing was changed: snapshots on node {lost[0].Node.Name} would be lost: " +
                string.Join(", ", lost.Take(MostNamed).Select(one => one.Record)) +
                (lost.Length > MostNamed ? $" and {lost.Length - MostNamed} more" : "") +
                "; back up each that you need, as in 'qublk backup run REPO " +
                $"{lost[0].Record} --protect', and repeat the command with --drop-snapshots");
        }
    }
}
