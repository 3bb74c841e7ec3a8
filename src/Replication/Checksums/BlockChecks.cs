using Ublk.Replication.Changes;
using Ublk.Replication.Replica;

namespace Ublk.Replication.Checksums;

/// <summary>Verifies or updates the checksums of an operation whose I/O has ended.</summary>
internal sealed class BlockChecks(ReplicaContext context, ReplicaChecksums checksums)
{
    private const int Block = BlockChecksum.BlockBytes;

    private readonly ChecksumCache _cache = checksums.Cache;
    private readonly ChecksumDoubts _doubts = checksums.Doubts;

    /// <summary>Advances an operation through one page, region by region.</summary>
    /// <param name="edges">What it has read of its two edges, 4 KiB each.</param>
    /// <returns>False if it has stopped, because the page needs its space in the file first.</returns>
    public bool TryRun(ref ChecksumOperation operation, int frame, long endBlock, ReadOnlySpan<byte> edges)
    {
        while (operation.At < endBlock)
        {
            int region = ChecksumDoubts.RegionOf(operation.At);
            long end = Math.Min(endBlock, (region + 1L) * BlockSet.Blocks);
            if (!operation.IsRead)
            {
                Update(operation, frame, end, edges);
            }
            else if (!TryVerify(ref operation, frame, end, edges))
            {
                return false;
            }

            operation.At = end;
        }

        return true;
    }

    // Returns a whole block. For an edge block, also copies the requested part to the caller's buffer.
    private static ReadOnlySpan<byte> BytesRead(
        in ChecksumOperation operation, long block, ReadOnlySpan<byte> edges)
    {
        long start = block * Block;
        int length = (int)(Math.Min(start + Block, operation.SizeBytes) - start);
        if (operation.EdgeOf(block) is not (>= 0 and var edge))
        {
            return operation.Bytes.Span.Slice((int)(start - operation.Offset), length);
        }

        ReadOnlySpan<byte> whole = edges.Slice(edge * Block, length);
        long from = Math.Max(operation.Offset, start);
        long end = Math.Min(operation.Offset + operation.Length, start + length);
        whole.Slice((int)(from - start), (int)(end - from)).CopyTo(
            operation.Bytes.Span[(int)(from - operation.Offset)..]);
        return whole;
    }

    private bool TryVerify(
        ref ChecksumOperation operation, int frame, long endBlock, ReadOnlySpan<byte> edges)
    {
        int region = ChecksumDoubts.RegionOf(operation.At);
        bool compares = operation.Verb == ChecksumVerb.Compare;

        // After a failed sync, the page cache may show checksums that the disk lacks.
        if (compares && _doubts.Stale.Contains(region))
        {
            if (!_cache.HasSpace(frame))
            {
                return false;
            }

            _cache.MarkChanged(frame);
            checksums.Sync.OnChanged(region, 1);
        }

        for (long block = operation.At; block < endBlock; block++)
        {
            ReadOnlySpan<byte> bytes = BytesRead(operation, block, edges);
            uint kept = KeptOf(frame, block), found = BlockChecksum.Of(bytes);
            bool isLost = false, isBad = false;
            if (found != kept)
            {
                isLost = LostBlock.Is(bytes, block * Block, out uint lost);
                isBad = _doubts.IsSure(block, kept);
                uint marked = isLost ? lost : BlockChecksum.Unknown, right = isBad ? kept : marked;
                if (compares && !TrySet(frame, block, right))
                {
                    return false;
                }

                (kept, isBad) = (right, isBad || isLost);
            }

            if (isBad)
            {
                (operation.Bad ??= [])[block] = kept;
                _cache.Verified.Remove(frame, block);
                checksums.OnCorrupt(block, isLost);
                continue;
            }

            if (compares && found != kept)
            {
                _doubts.AddUnverified(block, found);
            }

            _cache.Verified.Add(frame, block, context.Now);
            checksums.OnIntact(block);
        }

        if (compares)
        {
            _doubts.OnCompared(operation.At, endBlock);
        }

        return true;
    }

    private void Update(in ChecksumOperation operation, int frame, long endBlock, ReadOnlySpan<byte> edges)
    {
        // The discards of mkfs leave the file unwritten, so that no search for holes has to read it.
        bool hasChanged = false;
        for (long block = operation.At; block < endBlock; block++)
        {
            uint kept = KeptOf(frame, block), next = NextOf(operation, block, kept, edges);
            _cache.Verified.Remove(frame, block);
            if (next != kept)
            {
                _cache.Set(frame, block, next);
                hasChanged = true;
            }
        }

        if (hasChanged)
        {
            checksums.Sync.OnChanged(ChecksumDoubts.RegionOf(operation.At), 1);
        }
    }

    private uint NextOf(in ChecksumOperation operation, long block, uint kept, ReadOnlySpan<byte> edges)
    {
        if (operation.Verb == ChecksumVerb.Agree)
        {
            bool isAgreed = operation.Agreed.Has((int)(block % BlockSet.Blocks));
            return (isAgreed ? _doubts.TakeSeen(block) : null) ?? kept;
        }

        if (operation.Verb == ChecksumVerb.Expect)
        {
            return operation.Expected;
        }

        // Any part of a change that has failed, or was interrupted, may be in the image.
        if (operation.Result < 0 || !operation.UsesImage)
        {
            return operation.IsZeroing && kept == 0 ? 0 : BlockChecksum.Unknown;
        }

        if (operation.Checksums is { } known)
        {
            return known[block - operation.FirstBlock];
        }

        long start = Math.Max(operation.Offset, block * Block);
        int length = (int)(Math.Min(operation.Offset + operation.Length, (block + 1) * Block) - start);
        ReadOnlySpan<byte> bytes =
            operation.IsZeroing ? [] : operation.Bytes.Span.Slice((int)(start - operation.Offset), length);
        if (operation.EdgeOf(block) is not (>= 0 and var edge))
        {
            return BlockChecksum.Of(bytes);
        }

        // A 0 that a comparison has already passed would count as right once it has read the whole region.
        if (_doubts.IsUnknown(block, kept))
        {
            return operation.IsZeroing ? kept : BlockChecksum.Unknown;
        }

        int at = (int)(start - block * Block);
        return kept ^ BlockChecksum.OfChange(edges.Slice(edge * Block + at, length), bytes, at);
    }

    private bool TrySet(int frame, long block, uint checksum)
    {
        if (checksum == KeptOf(frame, block))
        {
            return true;
        }

        if (_cache.HasSpace(frame))
        {
            _cache.Set(frame, block, checksum);
            checksums.Sync.OnChanged(ChecksumDoubts.RegionOf(block), 1);
        }

        return _cache.HasSpace(frame);
    }

    private uint KeptOf(int frame, long block) =>
        _cache.ChecksumsIn(frame)[(int)(block % ChecksumCache.BlocksPerPage)];
}
