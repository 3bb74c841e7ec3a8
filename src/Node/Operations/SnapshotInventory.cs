using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Operations;

/// <summary>
/// The snapshots that the metadata records, and those on some nodes that it does not: they were taken
/// without a metadata leader, or by release 0.2.
/// </summary>
/// <param name="Cluster">The metadata, and the reports of those nodes.</param>
/// <param name="Reports">By the number of a node that has answered.</param>
/// <param name="Unanswered">The names of the nodes that may have more.</param>
/// <param name="Volume">The ID of the volume that was asked for; null for all.</param>
internal sealed record SnapshotInventory(
    ObservedCluster Cluster, IReadOnlyDictionary<uint, SnapshotStoreReport> Reports,
    IReadOnlyList<string> Unanswered, string? Volume)
{
    private const int MostNamed = 10;

    /// <summary>The snapshots of the volumes that exist: by volume, then oldest first.</summary>
    public IReadOnlyList<FoundSnapshot> All => field ??=
    [
        .. Cluster.State.Volumes.Where(volume => (Volume ?? volume.Id) == volume.Id).GroupJoin(
            Reports.OrderBy(report => report.Key).SelectMany(report => report.Value.Snapshots.Select(
                stored => new FoundCopy(Cluster.State.Node(report.Key)!, stored))),
            volume => volume.Id, copy => copy.Stored.Record.Replica.Volume, SnapshotsOf,
            StringComparer.Ordinal)
            .SelectMany(each => each, (_, one) => one with { IsReadable = replica => Has(replica, one) }),
    ];

    /// <summary>The copies that no other replica would get if theirs left.</summary>
    public IEnumerable<(FoundSnapshot Snapshot, ReplicaName Replica)> Unrecorded => All
        .Where(one => !one.IsRecorded)
        .SelectMany(one => one.Copies, (one, copy) => (one, copy.Stored.Record.Replica));

    /// <summary>
    /// A name may have been given again while the first snapshot was unknown. It means the newer.
    /// </summary>
    /// <exception cref="CommandException">There is none.</exception>
    public FoundSnapshot Required(string volume, string name) =>
        All.LastOrDefault(one => one.Volume.Name == volume && one.Record.Name == name) ??
        throw new CommandException(
            ExitCode.NotFound, $"there is no snapshot {volume}@{name}",
            $"see 'qublk snapshot list {volume}'");

    /// <summary>
    /// Asks all nodes, because one may have snapshots beside an orphan. But a node without a replica of the
    /// volume must not put its list in doubt.
    /// </summary>
    /// <param name="volume">Its name; null for all.</param>
    public static async Task<SnapshotInventory> OfAsync(
        ClusterAccess cluster, string? volume, CancellationToken cancellationToken)
    {
        (ClusterState state, _) = await cluster.NewestAsync(cancellationToken);
        VolumeRecord? record = volume is null ? null : ClusterAccess.VolumeIn(state, volume);
        SnapshotInventory inventory = await AskAsync(
            cluster, state, record?.Id, _ => true, cancellationToken);
        return record is null ? inventory : inventory with
        {
            Unanswered = [.. inventory.Unanswered.Where(
                node => record.Replicas.Any(replica => state.Node(replica.Node)?.Name == node))],
        };
    }

    /// <summary>Asks some nodes.</summary>
    /// <param name="volume">The ID of a volume; null for all.</param>
    /// <param name="isAsked">Chooses the nodes.</param>
    public static async Task<SnapshotInventory> AskAsync(
        ClusterAccess cluster, ClusterState state, string? volume, Func<NodeRecord, bool> isAsked,
        CancellationToken cancellationToken)
    {
        ObservedCluster look = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, isAsked, QueryTimeout.Long, cancellationToken,
            volume is null ? null : new ReportScope(volume));
        (NodeRecord Node, SnapshotStoreReport? Report)[] answers = await Task.WhenAll(state.Nodes
            .Where(node => node.IsMember && isAsked(node))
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
            [.. answers.Where(one => one.Report is null).Select(one => one.Node.Name)], volume);
    }

    /// <summary>Refuses to give up a node while a snapshot or a volume needs its orphans.</summary>
    public static void GuardLeftFiles(ObservedCluster observed, uint node)
    {
        IReadOnlyList<string>? orphans = observed.ReportOf(node)?.Orphans;
        GuardLeftCopies(observed, node, isLost: orphans is null);
        if (observed.State.Volumes.FirstOrDefault(IsInNeed) is { Name: var name })
        {
            throw new CommandException(ExitCode.Busy,
                $"node {observed.State.Node(node)?.Name} is still needed: it has the files of a former " +
                $"replica of volume {name}, which lacks its quorum",
                $"see 'qublk volume explain {name}'");
        }

        bool IsInNeed(VolumeRecord volume) => volume.Standing == VolumeStanding.Ready &&
            orphans?.Any(file => file.Contains(volume.Id, StringComparison.Ordinal)) == true &&
            observed.OpenIn(volume, volume.Configuration.Group) < volume.Configuration.Group.WriteQuorum;
    }

    /// <summary>Refuses to give up a node's disks while a replica has left a needed copy there.</summary>
    /// <param name="isLost">Whether the node or the disk is out of order.</param>
    public static void GuardLeftCopies(ObservedCluster observed, uint node, bool isLost)
    {
        if (SnapshotCopies.ProblemOfLeaving(
            observed.State, node, isLost,
            (volume, place) => volume.Replicas.All(one => one.Id != place.Replica),
            observed.ReachesDiskOf) is { } problem)
        {
            throw CommandException.Unchanged(problem);
        }
    }

    /// <summary>
    /// Refuses to remove replicas that have unrecorded snapshots. A node that does not answer stops nothing:
    /// its replicas must be replaceable, and their files stay as orphans.
    /// </summary>
    /// <param name="leaves">Whether a replica of that node is to leave.</param>
    public static async Task GuardAsync(
        ClusterAccess cluster, uint node, Func<ReplicaName, bool> leaves, CancellationToken cancellationToken)
    {
        SnapshotInventory inventory = await AskAsync(
            cluster, cluster.Metadata.State, null, one => one.Id == node, cancellationToken);
        FoundSnapshot[] lost =
            [.. inventory.Unrecorded.Where(one => leaves(one.Replica)).Select(one => one.Snapshot)];
        if (lost.Length > 0)
        {
            throw new CommandException(ExitCode.Busy,
                $"nothing was changed: snapshots on node {lost[0].Copies[0].Node.Name} would be lost: " +
                string.Join(", ", lost.Take(MostNamed).Select(one => one.Title)) +
                (lost.Length > MostNamed ? $" and {lost.Length - MostNamed} more" : ""),
                $"back up each that you need, as in 'qublk backup run REPO {lost[0].Title} --protect', and " +
                "repeat the command with --drop-snapshots");
        }
    }

    // This node's metadata may not know yet that a copy is gone.
    private bool Has(ReplicaRecord replica, FoundSnapshot snapshot) => Cluster.ReachesDiskOf(replica) &&
        (!Reports.ContainsKey(replica.Node) || snapshot.Copies.Any(copy => copy.Node.Id == replica.Node));

    private static IEnumerable<FoundSnapshot> SnapshotsOf(VolumeRecord volume, IEnumerable<FoundCopy> copies)
    {
        ILookup<string, FoundCopy> found =
            copies.ToLookup(copy => copy.Stored.Snapshot, StringComparer.Ordinal);
        HashSet<string> recorded = [.. volume.AllSnapshots.Select(one => one.Id)];
        IEnumerable<SnapshotRecord> unrecorded = found.Where(same => !recorded.Contains(same.Key)).Select(
            same => same.First().Stored.Record.ToSnapshot(same.Key, [.. same.Select(copy => copy.Place)]));
        return volume.Snapshots.Concat(unrecorded).OrderBy(one => one.TakenAt).Select(InOrder);

        FoundSnapshot InOrder(SnapshotRecord one) => new(
            volume, one,
            [.. found[one.Id].OrderBy(copy => one.Copies.TakeWhile(place => place != copy.Place).Count())]);
    }
}
