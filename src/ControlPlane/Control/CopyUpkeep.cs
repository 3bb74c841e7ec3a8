using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>A copy of a snapshot that a node has.</summary>
/// <param name="Snapshot">The snapshot's ID.</param>
/// <param name="IsNew">Whether the command that took it may still record it, or give it up.</param>
internal readonly record struct LocalCopy(string Snapshot, uint Replica, bool IsNew);

/// <summary>What a node does next about the snapshots of one volume.</summary>
internal abstract record CopyAction
{
    public sealed record Delete(LocalCopy Copy) : CopyAction;

    public sealed record Report(ReportCopies Command) : CopyAction;

    /// <summary>Records a snapshot that the metadata does not know.</summary>
    public sealed record Adopt(LocalCopy Copy) : CopyAction;

    public sealed record Fetch(SnapshotRecord Snapshot, uint Replica) : CopyAction;
}

/// <summary>
/// Decides how a node keeps its copies of one volume's snapshots as the metadata says, and the metadata as
/// its copies are. It deletes only on an explicit record, so metadata that has forgotten a snapshot costs no
/// data. The node does one step at a time. No I/O.
/// </summary>
/// <param name="state">It must have been read before the copies.</param>
internal sealed class CopyUpkeep(ClusterState state, VolumeRecord volume, uint node, LocalCopy[] copies)
{
    private readonly HashSet<(uint, string)> _held =
        [.. copies.Select(copy => (copy.Replica, copy.Snapshot))];
    private readonly Dictionary<string, SnapshotRecord> _records =
        volume.AllSnapshots.ToDictionary(one => one.Id, StringComparer.Ordinal);

    /// <summary>
    /// Whether the node knows all copies beside a replica; not if their disk cannot be read.
    /// </summary>
    public required Func<uint, bool> IsKnown { get; init; }

    /// <summary>The steps that are due, the most urgent first.</summary>
    public IEnumerable<CopyAction> Steps() =>
        Deletions().Concat(Reports()).Concat(Adoptions()).Concat(Fetches());

    private IEnumerable<CopyAction> Deletions() => copies
        .Where(copy => RecordOf(copy) is { IsDeleted: true } && IsKnown(copy.Replica))
        .Select(copy => new CopyAction.Delete(copy));

    private IEnumerable<CopyAction> Reports() =>
        from place in volume.AllSnapshots.SelectMany(one => one.Copies).Where(one => one.Node == node)
            .Union(copies.Select(copy => new CopyPlace(node, copy.Replica)))
        let held = IdsOf(one => Has(place.Replica, one) && !one.Copies.Contains(place))
        let gone = IdsOf(one => !Has(place.Replica, one) && one.Copies.Contains(place))
        where held.Length + gone.Length > 0 && IsKnown(place.Replica)
        select new CopyAction.Report(new ReportCopies(volume.Id, place, held, gone));

    private IEnumerable<CopyAction> Adoptions() => copies
        .Where(copy => RecordOf(copy) is null && !copy.IsNew && IsKnown(copy.Replica))
        .Select(copy => new CopyAction.Adopt(copy));

    // The newest first: it shares most with the image, and each older one shares most with the next.
    private IEnumerable<CopyAction> Fetches() =>
        from replica in volume.Replicas
        where replica.Node == node
        from snapshot in volume.Snapshots.Reverse()
        where !Has(replica.Id, snapshot) && snapshot.TakersOf(state, volume).Contains(replica)
        select new CopyAction.Fetch(snapshot, replica.Id);

    private SnapshotRecord? RecordOf(LocalCopy copy) => _records.GetValueOrDefault(copy.Snapshot);

    private bool Has(uint replica, SnapshotRecord snapshot) => _held.Contains((replica, snapshot.Id));

    private string[] IdsOf(Func<SnapshotRecord, bool> isChosen) =>
        [.. volume.AllSnapshots.Where(isChosen).Select(one => one.Id)];
}
