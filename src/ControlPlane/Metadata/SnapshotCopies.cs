namespace Ublk.ControlPlane.Metadata;

/// <summary>How many copies a snapshot has and needs, and which replicas are to make more.</summary>
internal static class SnapshotCopies
{
    /// <summary>The copies on nodes that are still members.</summary>
    public static IEnumerable<CopyPlace> CopiesIn(this SnapshotRecord snapshot, ClusterState state) =>
        snapshot.Copies.Where(place => state.Node(place.Node) is { IsMember: true });

    /// <summary>
    /// Whether it survives what a flushed write survives: W replicas have it, or as many as were asked for.
    /// No copy is known to be damaged.
    /// </summary>
    /// <param name="counts">Chooses the replicas whose copies count; null for all.</param>
    public static bool IsSafe(
        this SnapshotRecord snapshot, ClusterState state, VolumeRecord volume,
        Func<ReplicaRecord, bool>? counts = null) =>
        !volume.IsDamaged(snapshot) && HoldersOf(snapshot, state, volume).Count(counts ?? (_ => true)) >=
        NeededBy(volume, snapshot.WantedCopies);

    /// <summary>
    /// Whether it has fewer copies than a write gets now, although nobody has asked for so few. A volume that
    /// has excluded a replica can do no better.
    /// </summary>
    public static bool IsWeakerThanWrites(this SnapshotRecord snapshot, VolumeRecord volume) =>
        snapshot.Copies.Count <
        Math.Min(volume.Configuration.Group.WriteQuorum, NeededBy(volume, snapshot.WantedCopies));

    /// <summary>The fewest copies of a safe snapshot.</summary>
    public static int NeededBy(VolumeRecord volume, int? wantedCopies) =>
        Math.Min(volume.WholeGroup.WriteQuorum, wantedCopies ?? int.MaxValue);

    /// <summary>
    /// The replicas that are to copy a snapshot. The newest come first: they are the ones that replace
    /// others.
    /// </summary>
    public static IEnumerable<ReplicaRecord> TakersOf(
        this SnapshotRecord snapshot, ClusterState state, VolumeRecord volume)
    {
        ReplicaRecord[] holders = [.. HoldersOf(snapshot, state, volume)];
        return snapshot.IsDeleted || !snapshot.CopiesIn(state).Any() ? []
            : volume.Replicas.Except(holders).OrderByDescending(replica => replica.Id)
                .Take((snapshot.WantedCopies ?? int.MaxValue) - holders.Length);
    }

    /// <summary>Names the snapshots that need their copies on a node; null if there are none.</summary>
    /// <param name="isLost">Whether those copies cannot be read, so that only last ones count.</param>
    /// <param name="isAsked">Chooses among that node's copies.</param>
    public static string? ProblemOfLeaving(
        ClusterState state, uint node, bool isLost, Func<VolumeRecord, CopyPlace, bool> isAsked,
        Func<ReplicaRecord, bool>? counts = null)
    {
        (string Title, bool IsLast)[] needy =
        [
            .. from volume in state.Volumes
               where volume.Standing != VolumeStanding.Deleting
               from snapshot in volume.Snapshots
               let leaving = snapshot.CopiesIn(state).Count(one => one.Node == node && isAsked(volume, one))
               let isLast = leaving == snapshot.CopiesIn(state).Count()
               where leaving > 0 && (isLast || (!isLost && !snapshot.IsSafe(state, volume, counts)))
               orderby isLast descending
               select ($"{volume.Name}@{snapshot.Name}", isLast),
        ];
        if (needy is not [var first, .. var others])
        {
            return null;
        }

        return $"node {state.Node(node)?.Name} has {(first.IsLast ? "the last" : "a needed")} copy of " +
            $"snapshot {first.Title}{(others.Length > 0 ? $", and {others.Length} more need it" : "")}. " +
            "The other replicas copy it when they can read it and have space ('serve --snapshot-room'); " +
            $"to give it up instead: qublk snapshot delete {first.Title}";
    }

    /// <summary>
    /// Whether the files of a replica that has left its volume must stay for the sake of a manual snapshot.
    /// </summary>
    /// <param name="volume">Null if the metadata does not have it.</param>
    public static bool IsStillNeeded(
        ClusterState state, VolumeRecord? volume, string snapshot,
        Func<ReplicaRecord, bool>? counts = null) =>
        volume?.AllSnapshots.FirstOrDefault(one => one.Id == snapshot) is not { } known ||
        (!known.IsDeleted && !known.IsSafe(state, volume, counts));

    /// <summary>The refusal to use a snapshot without copies.</summary>
    public static string Lost(string title) =>
        $"snapshot {title} is lost: no node has a copy; to forget it: qublk snapshot delete {title}";

    private static IEnumerable<ReplicaRecord> HoldersOf(
        SnapshotRecord snapshot, ClusterState state, VolumeRecord volume) =>
        volume.Replicas.Where(replica => snapshot.CopiesIn(state).Contains(CopyPlace.Of(replica)));
}
