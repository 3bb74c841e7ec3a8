using Ublk.Replication.State;

namespace Ublk.Node.Metadata;

/// <summary>A voting group of which too few replicas are there.</summary>
/// <param name="Group">The group.</param>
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
    public static int Of(GroupRecord group) => Math.Max(group.WriteQuorum, RecoveryQuorumOf(group));

    /// <summary>What a new writer lacks; null if it can get the volume.</summary>
    /// <param name="volume">The volume.</param>
    /// <param name="isThere">Whether a replica is reachable and usable.</param>
    public static Shortage? ShortageOf(VolumeRecord volume, Func<ReplicaRecord, bool> isThere)
    {
        uint[] there = [.. volume.Replicas.Where(isThere).Select(replica => replica.Id)];
        int In(GroupRecord group) => group.Replicas.Count(there.Contains);
        ConfigurationRecord now = volume.Configuration;
        if (volume.MayExclude)
        {
            return ExclusionRules.AreEnough(
                VolumeGroups.ConfigurationOf(volume), VolumeGroups.PlacesOf(volume, there))
                ? null : new Shortage(now.Group, In(now.Group), RecoveryQuorumOf(now.Group));
        }

        return new[] { now.Group, now.Next }.OfType<GroupRecord>()
            .Select(group => new Shortage(group, In(group), Of(group)))
            .FirstOrDefault(one => one.There < one.Needed);
    }

    private static int RecoveryQuorumOf(GroupRecord group) => group.Replicas.Count - group.WriteQuorum + 1;
}
