namespace Ublk.ControlPlane.Metadata;

/// <summary>What follows from the stored findings of a volume.</summary>
internal static class DamageRules
{
    /// <summary>
    /// The findings about its own data. One outlasts its replica if others may have copied the wrong bytes.
    /// </summary>
    public static IEnumerable<DamageRecord> ImageDamage(this VolumeRecord volume) =>
        volume.Damage?.Where(found => found.Snapshot is null && (found.Replica is not { } replica ||
            volume.IsWanted(replica) || !volume.HasChecksums || volume.WholeGroup.Replicas.Count == 1)) ?? [];

    /// <summary>What is known to be wrong with a replica's image; null for nothing.</summary>
    public static string? DamageOf(this VolumeRecord volume, uint replica) =>
        volume.ImageDamage().FirstOrDefault(found => found.Replica == replica)?.Text;

    /// <summary>Whether a present replica's copy of a snapshot is known to be damaged.</summary>
    public static bool IsDamaged(this VolumeRecord volume, SnapshotRecord snapshot) =>
        volume.Damage?.Any(
            found => found.IsAbout(snapshot) && volume.Replicas.Any(one => one.Id == found.Replica)) == true;

    public static bool IsAbout(this DamageRecord found, SnapshotRecord snapshot) =>
        found.Snapshot == snapshot.Id && snapshot.Copies.Any(place => place.Replica == found.Replica);

    /// <summary>
    /// Whether its replicas differ, and only their majority tells which is right. A new replica would repeat
    /// the vote of its source.
    /// </summary>
    public static bool IsInDoubt(this VolumeRecord volume) =>
        !volume.HasChecksums && volume.WholeGroup.Replicas.Count > 1 && volume.ImageDamage().Any();

    /// <summary>Whether a replica was added after damage was found, and no checksum has guarded it.</summary>
    public static bool MayHaveCopiedDamage(this VolumeRecord volume, uint replica) =>
        !volume.HasChecksums && replica > volume.LastReplicaBeforeDamage;

    /// <summary>Whether no scrub could find the known damage any more after a replica has left.</summary>
    public static bool HidesDamageWithout(this VolumeRecord volume, uint leaving)
    {
        uint[] trusted = [.. volume.WholeGroup.Replicas
            .Where(one => volume.DamageOf(one) is null && !volume.MayHaveCopiedDamage(one))];
        int needed = volume.ImageDamage().Any(found => found.Replica is null) ? 2 : 1;
        return volume.IsInDoubt() && trusted.Contains(leaving) && trusted.Length <= needed;
    }

    /// <summary>Why no replica may be added, or a working one may not leave; null if it may.</summary>
    /// <param name="leaving">Null for an addition.</param>
    /// <param name="isNew">Whether it was found during the change, and so may be the successor's.</param>
    public static string? DamageObstacle(this VolumeRecord volume, ReplicaRecord? leaving, bool isNew = false)
    {
        bool mayBeOnlyRightCopy = leaving is not null && (volume.WholeGroup.Replicas.Count > 1 || isNew) &&
            volume.ImageDamage().Any(found => found.Replica != leaving.Id);
        return !volume.IsInDoubt() && !mayBeOnlyRightCopy ? null
            : $"volume {volume.Name} has damage that no scrub has cleared, so a change of its replicas " +
                $"could lose the correct data; see 'qublk volume explain {volume.Name}'";
    }
}
