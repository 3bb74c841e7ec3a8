using Ublk.Replication.State;

namespace Ublk.ControlPlane.Metadata;

/// <summary>A voting group of which too few replicas are there.</summary>
/// <param name="There">How many of its replicas are there.</param>
/// <param name="Needed">How many a new writer needs.</param>
internal sealed record Shortage(GroupRecord Group, int There, int Needed);

/// <summary>
/// Whether a new writer can get a volume, by the number of replicas that are there. Only the writer learns
/// whether they are whole, as an exclusion requires.
/// </summary>
internal static class WriterNeeds
{
    /// <summary>The replicas of a group that a new writer needs if it excludes none: max(R, W).</summary>
    public static int Of(GroupRecord group) => group.Rule().PromiseQuorum;

    /// <summary>What a new writer lacks; null if it can get the volume.</summary>
    /// <param name="isThere">Whether a replica is reachable and usable.</param>
    public static Shortage? ShortageOf(VolumeRecord volume, Func<ReplicaRecord, bool> isThere)
    {
        if (!volume.MayExclude)
        {
            return ShortageOfAll(volume, isThere);
        }

        GroupRecord group = volume.Configuration.Group;
        uint[] there = ThereIn(volume, group, isThere);
        return ExclusionRules.AreEnough(
            VolumeGroups.ConfigurationOf(volume), VolumeGroups.PlacesOf(volume, there))
            ? null : new Shortage(group, there.Length, group.Rule().RecoveryQuorum);
    }

    /// <summary>What a new writer lacks that excludes no replica; null if it can get the volume.</summary>
    /// <param name="isThere">Whether a replica is reachable and usable.</param>
    public static Shortage? ShortageOfAll(VolumeRecord volume, Func<ReplicaRecord, bool> isThere) =>
        new[] { volume.Configuration.Group, volume.Configuration.Next }.OfType<GroupRecord>()
            .Select(group => new Shortage(group, ThereIn(volume, group, isThere).Length, Of(group)))
            .FirstOrDefault(one => one.There < one.Needed);

    /// <summary>Whether a writer can go on with the replicas that are there, by excluding the rest.</summary>
    /// <param name="isThere">Whether a replica is reachable and usable.</param>
    public static bool CanExcludeOthers(VolumeRecord volume, Func<ReplicaRecord, bool> isThere) =>
        volume.MayExclude && ShortageOf(volume, isThere) is null;

    /// <summary>
    /// Whether a writer that is cut off could go on with only these replicas. A latched volume's metadata may
    /// have forgotten a smaller group.
    /// </summary>
    public static bool MayServeAlone(VolumeRecord volume, Func<ReplicaRecord, bool> isThere) =>
        volume.IsLatched || volume.InForce < volume.Configuration.Number ||
        new[] { volume.Configuration.Group, volume.Configuration.Next }.OfType<GroupRecord>()
            .Any(group => ThereIn(volume, group, isThere).Length >= group.WriteQuorum);

    private static uint[] ThereIn(
        VolumeRecord volume, GroupRecord group, Func<ReplicaRecord, bool> isThere) =>
        [.. volume.Replicas.Where(isThere).Select(replica => replica.Id).Where(group.Replicas.Contains)];
}
