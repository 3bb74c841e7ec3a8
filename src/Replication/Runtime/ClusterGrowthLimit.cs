using Ublk.Replication.Store;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.Runtime;

/// <summary>
/// How far a cluster's replica can grow. Its daemon sizes the ring by the volume's size at that time, so an
/// operator gets beyond the limit by growing up to it and then replacing the replicas.
/// </summary>
internal static class ClusterGrowthLimit
{
    /// <summary>An error if the replica's ring is too short for the new size; otherwise null.</summary>
    /// <param name="superblock">The replica.</param>
    /// <param name="sizeBytes">The new size of the volume.</param>
    public static VolumeGrowthException? RefusalOf(Superblock superblock, long sizeBytes)
    {
        if (RingSpace.IsEnough(superblock.RingRecords, sizeBytes))
        {
            return null;
        }

        long gibibytes = 0;
        while (RingSpace.IsEnough(superblock.RingRecords, (gibibytes + 1) << 30))
        {
            gibibytes++;
        }

        return new VolumeGrowthException(VolumeGrowthError.NoSpace,
            $"the metadata of replica {superblock.Identity.Replica} is too short for a volume of " +
            $"{ByteSize.Exact(sizeBytes)}; it allows {gibibytes} GiB. A new replica allows at least four " +
            $"times the volume's size, so grow in steps: 'qublk volume resize NAME {gibibytes}G', then " +
            "'qublk volume replace-replica NAME ID' for each replica in turn (without a spare node: " +
            "remove-replica, then add-replica), then resize again");
    }
}
