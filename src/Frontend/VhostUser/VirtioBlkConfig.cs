using System.Buffers.Binary;
using System.Numerics;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.VhostUser;

/// <summary>What a guest is told about a target. Source: virtio 1.2, sections 5.2.3 and 5.2.4.</summary>
internal static class VirtioBlkConfig
{
    public const int SectorBytes = 512;

    /// <summary>All that messages can name. QEMU wants one for each processor of its guest.</summary>
    public const int MaxQueues = 256;

    // The most that a front-end may ask for.
    private const int Bytes = 256;

    public static VirtioFeatures FeaturesOf(BlockLimits limits) =>
        VirtioFeatures.Version1 | VirtioFeatures.ProtocolFeatures | VirtioFeatures.LogAll |
        VirtioFeatures.IndirectDesc | VirtioFeatures.EventIdx | VirtioFeatures.Mq | VirtioFeatures.SegMax |
        VirtioFeatures.BlkSize | VirtioFeatures.Topology |
        (limits.IsReadOnly ? VirtioFeatures.ReadOnly : VirtioFeatures.None) |
        (limits.HasVolatileCache ? VirtioFeatures.Flush : VirtioFeatures.None) |
        (limits.MaxDiscardBytes > 0 ? VirtioFeatures.Discard : VirtioFeatures.None) |
        (limits.MaxWriteZeroesBytes > 0 ? VirtioFeatures.WriteZeroes : VirtioFeatures.None);

    /// <summary><c>struct virtio_blk_config</c>, followed by zeros.</summary>
    public static byte[] Of(BlockLimits limits, long sizeBytes)
    {
        byte[] config = new byte[Bytes];
        void Put(int offset, long value) =>
            BinaryPrimitives.WriteUInt32LittleEndian(config.AsSpan(offset), (uint)value);

        int blocksOfPhysical = Math.Max(1, limits.PhysicalBlockBytes / limits.LogicalBlockBytes);
        BinaryPrimitives.WriteInt64LittleEndian(config, sizeBytes / SectorBytes);
        Put(12, DescriptorChain.MaxDataSegments); // seg_max
        Put(20, limits.LogicalBlockBytes); // blk_size
        Put(24, BitOperations.Log2((uint)blocksOfPhysical) | blocksOfPhysical << 16); // and min_io_size
        Put(32, (limits.HasVolatileCache ? 1 : 0) | MaxQueues << 16); // writeback and num_queues
        Put(36, limits.MaxDiscardBytes / SectorBytes);
        Put(40, 1); // max_discard_seg
        Put(44, limits.DiscardGranularityBytes / SectorBytes);
        Put(48, limits.MaxWriteZeroesBytes / SectorBytes);
        Put(52, 1); // max_write_zeroes_seg
        Put(56, 1); // write_zeroes_may_unmap
        return config;
    }
}
