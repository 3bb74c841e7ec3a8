using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Uring;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The checksum file, and the tracking of silent corruption.</content>
internal sealed partial class ReplicaHost
{
    private const int Block = 4096;

    /// <summary>
    /// Whether corruption in a range is detectable: the bytes are on stable media, and their checksums known.
    /// </summary>
    public bool MayRot(long offsetBytes, long lengthBytes)
    {
        for (long at = offsetBytes - offsetBytes % Block; at < offsetBytes + lengthBytes; at += Block)
        {
            uint kept = Machine?.Checksums?.Peek(at / Block) ?? KeptOnDisk(at);
            if (Machine is null || IsUnsynced(at) || kept == BlockChecksum.Unknown)
            {
                return false;
            }
        }

        return true;
    }

    void IReplicaEffects.ReadChecksums(ulong io, int page, in IoBuffer buffer) =>
        Checksums!.Read(io, ChecksumFile.OffsetOf(page), buffer);

    void IReplicaEffects.WriteChecksums(ulong io, int page, in IoBuffer buffer) =>
        Checksums!.Write(io, ChecksumFile.OffsetOf(page), buffer);

    void IReplicaEffects.SyncChecksums(ulong io) => Checksums!.Sync(io);

    void IReplicaEffects.FoundCorrupt(long offsetBytes)
    {
        _world.Note($"replica {Place}: the block at {offsetBytes} is not what was written");
        bool isMissing = Machine!.State.Missing.Contains((int)(offsetBytes / StoreFormat.RegionBytes));
        bool mayBeAnything = isMissing || Machine.HasFailed;
        if (!Image.IsSuspect(offsetBytes) && !mayBeAnything && !_world.LostBlocks.Contains(offsetBytes))
        {
            throw new HistoryException(
                $"replica {Place} takes the block at {offsetBytes} for corrupt, which it is not");
        }
    }

    // Corruption is undetectable in blocks that were written without their checksum page, and in a block that
    // may hold part of a failed write.
    private void DoubtAfter(ReplicaIo failed)
    {
        if (failed is ReplicaIo.ChecksumRead or ReplicaIo.Operation or ReplicaIo.Copy or ReplicaIo.Piece)
        {
            Image.Mend(IsHot, mayBeRead: true);
        }
    }

    // What the last process found out by reading died with it.
    private bool IsUnknownOnDisk(long offsetBytes) =>
        Checksums is not null && KeptOnDisk(offsetBytes) == BlockChecksum.Unknown;

    private uint KeptOnDisk(long offsetBytes)
    {
        Span<byte> kept = stackalloc byte[sizeof(uint)];
        Checksums!.Peek(ChecksumFile.OffsetOf(0) + offsetBytes / Block * sizeof(uint), kept);
        return BitConverter.ToUInt32(kept);
    }

    // A hot region whose last change D covers is on stable media with its checksums.
    private bool IsUnsynced(long offsetBytes)
    {
        MetadataState state = Machine!.State;
        int region = (int)(offsetBytes / StoreFormat.RegionBytes);
        bool isSure = state is { Boot.IsCopy: false } && !state.Condition.HasFlag(ReplicaCondition.Failed) &&
            !Machine.HasFailed && state.Durable.Epoch == state.History.Last.Epoch;
        return IsHot(offsetBytes) && (!isSure || region >= state.Missing.Regions ||
            state.Missing.Contains(region) || _live.Open().Version(region) > state.Durable.Sequence);
    }

    // As of now, or as of when the process died.
    private bool IsHot(long offsetBytes)
    {
        MetadataState state = Machine?.State ?? _state;
        int region = (int)(offsetBytes / StoreFormat.RegionBytes);
        return region >= state.Missing.Regions || state.Missing.Contains(region) ||
            state.Intents.Contains((int)(offsetBytes / StoreFormat.GrainBytes));
    }
}
