using Ublk.Replication.Checksums;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>
/// Where the image may rot, and when that is excused: only if the block's checksum became unknown or stale
/// since, and no comparison can tell a sound copy.
/// </content>
internal sealed partial class ReplicaHost
{
    /// <summary>
    /// Whether a range is on stable media, and has checksums that would show its corruption.
    /// </summary>
    public bool MayRot(long offsetBytes, long lengthBytes)
    {
        for (long at = offsetBytes - offsetBytes % Block; at < offsetBytes + lengthBytes; at += Block)
        {
            if (!Image.IsSettled(at) || !HasSureChecksum(at) || _hostReads.Values.Any(
                one => one.Read.OffsetBytes < at + Block &&
                at < one.Read.OffsetBytes + one.Read.Buffer.LengthBytes))
            {
                return false;
            }
        }

        return true;
    }

    public bool HasSureChecksum(long offsetBytes) =>
        Machine is { HasFailed: false, Checksums: { IsKept: true } checksums } &&
        offsetBytes < Machine.State.SizeBytes &&
        checksums.Doubts.IsSure(offsetBytes / Block, KeptOf(offsetBytes));

    private uint KeptOf(long offsetBytes)
    {
        ChecksumCache cache = Machine!.Checksums.Cache;
        long block = offsetBytes / Block;
        return cache.Find(ChecksumCache.PageOf(block)) is >= 0 and int frame
            ? cache.ChecksumsIn(frame)[(int)(block % ChecksumCache.BlocksPerPage)] : KeptOnDisk(offsetBytes);
    }

    private bool IsExcused(ulong io, long sector)
    {
        if (_world.IsScripted || Machine is not { } machine || HasSureChecksum(sector))
        {
            return false;
        }

        int region = ReplicaContext.RegionOf(sector);
        bool isCompared =
            ReplicaContext.KindOf(io) is ReplicaIo.Read or ReplicaIo.Edge && HasNoneOutOfOrder &&
            (machine.State.EpochStart.Epoch == machine.Promise.Epoch
                ? machine.State.Missing.Contains(region)
                : _world.Watch.ReconciledWith(this, region).Any(other => other.Outvotes(this, sector)));
        _world.Note(
            $"replica {Place}: unverified rot at {sector} is {(isCompared ? "compared" : "excused")}");
        _world.UnverifiedRot += isCompared ? 1 : 0;
        return !isCompared;
    }

    private bool HasNoneOutOfOrder => _live.Open().Progress().OutOfOrder.Count == 0;

    // Whether a reconcile must prefer this replica's block to the unverified one of another.
    private bool Outvotes(ReplicaHost rotten, long sector)
    {
        if (Machine is not { HasFailed: false, State.Boot.IsCopy: false } machine ||
            machine.State.Condition.HasFlag(ReplicaCondition.Failed))
        {
            return false;
        }

        int order = ClaimOf(sector).CompareTo(rotten.ClaimOf(sector));
        long start = sector - sector % Block;
        byte[] bytes = new byte[Block];
        Image.Peek(start, bytes);
        bool isAsSound = machine.State.Condition == ReplicaCondition.Sound ||
            rotten.Machine!.State.Condition != ReplicaCondition.Sound;
        return order > 0 ||
            (order == 0 && isAsSound && machine.Checksums.IsKept &&
                BlockChecksum.Of(bytes) == KeptOf(start) &&
                _world.Watch.HoldsForAll(host => host.Machine is null || host.HasNoneOutOfOrder));
    }

    private (ulong Epoch, ulong Sequence) ClaimOf(long offsetBytes) =>
        Machine!.State.Missing.TryGetClaim(ReplicaContext.RegionOf(offsetBytes), out HistoryPoint claim)
            ? (claim.Epoch, claim.Sequence) : (Machine.State.History.Last.Epoch, Machine.Applied);

    // What is not on stable media may be lost anyway, and a dropped write is then no corruption any more.
    private void ExcuseUnsynced(bool mayBeRead) => Image.Mend(
        sector => !Image.IsSettled(sector - sector % Block) || (Image.IsDropped(sector) && IsHot(sector)),
        mayBeRead);

    // As of now, or as of when the process died.
    private bool IsHot(long offsetBytes)
    {
        MetadataState state = Machine?.State ?? _state;
        int region = (int)(offsetBytes / StoreFormat.RegionBytes);
        return region >= state.Missing.Regions || state.Missing.Contains(region) ||
            state.Intents.Contains((int)(offsetBytes / StoreFormat.GrainBytes));
    }
}
