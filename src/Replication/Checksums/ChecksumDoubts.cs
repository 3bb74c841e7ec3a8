using Ublk.Replication.Changes;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The regions in which a block that fails its checksum need not be corrupt. In a <em>stale</em> region, any
/// checksum may be older or newer than its block, as after a power loss. In an <em>unfilled</em> one, blocks
/// that are older than the checksum file still have the checksum 0. A comparison ends both: it makes the
/// checksums that fail unknown (docs/internals/replication.md, rule 35).
/// </summary>
internal sealed class ChecksumDoubts(ReplicaContext context)
{
    // More than a writer compares at once. Beyond it, the oldest are forgotten and stay in doubt.
    private const int MaxCompared = 256;

    private readonly OrderedDictionary<int, ComparedRegion> _compared = [];

    /// <summary>Each is missing, or keeps its intents, so that the next process doubts it too.</summary>
    public GrainMap Stale { get; } = new(context.State.Versions.Regions);

    public GrainMap Unfilled { get; } = new(context.State.Versions.Regions);

    /// <summary>The value for <see cref="ChecksumsEntry.FilledRegions"/>, as of now.</summary>
    public uint FilledRegions => Unfilled.Count == 0 ? ChecksumsEntry.AllRegions : (uint)Unfilled.NextIn(0);

    public static int RegionOf(long block) => (int)(block / BlockSet.Blocks);

    public bool Contains(int region) => Stale.Contains(region) || Unfilled.Contains(region);

    /// <summary>Whether a stored checksum says nothing about its block.</summary>
    public bool IsUnknown(long block, uint kept) =>
        kept == BlockChecksum.Unknown || (kept == 0 && Unfilled.Contains(RegionOf(block)));

    /// <summary>Whether a block that fails its stored checksum is corrupt.</summary>
    public bool IsSure(long block, uint kept) => !IsUnknown(block, kept) && !Stale.Contains(RegionOf(block));

    public void AddStale(int firstRegion, int count)
    {
        Stale.Add(firstRegion, count);
        context.Live.HasExactChecksums = false;
        _compared.Clear();
    }

    /// <summary>Regions were found to match their checksums.</summary>
    public void Remove(int firstRegion, int count)
    {
        Stale.Remove(firstRegion, count);
        Unfilled.Remove(firstRegion, count);
        context.Live.HasExactChecksums = Stale.Count == 0;
    }

    /// <summary>A comparison has read a block that has an unknown checksum.</summary>
    /// <param name="checksum">That of the bytes that it has read.</param>
    public void AddUnverified(long block, uint checksum)
    {
        ComparedRegion compared = ComparedOf(RegionOf(block));
        int at = (int)(block % BlockSet.Blocks);
        compared.Unverified = compared.Unverified.With(at);
        compared.Checksums[at] = checksum;
    }

    /// <summary>
    /// A comparison has read blocks of one region, whose checksums are now right or unknown.
    /// </summary>
    public void OnCompared(long firstBlock, long endBlock)
    {
        int region = RegionOf(firstBlock);
        if (!Contains(region))
        {
            return;
        }

        ComparedRegion compared = ComparedOf(region);
        compared.Read |= BlocksIn(region, firstBlock, endBlock);
        int length = StoreFormat.RangeOfRegion(region, context.State.SizeBytes).LengthBytes;
        if (compared.Read.Count == StoreFormat.Covering(length, BlockSet.BlockBytes))
        {
            Remove(region, 1);
            ForgetIfDone(region, compared);
        }
    }

    /// <summary>The blocks of a region that recent comparisons could not verify.</summary>
    public BlockSet UnverifiedIn(int region) => _compared.GetValueOrDefault(region)?.Unverified ?? default;

    /// <summary>Takes the checksum that a comparison has seen for a block; null if it is outdated.</summary>
    public uint? TakeSeen(long block)
    {
        int region = RegionOf(block), at = (int)(block % BlockSet.Blocks);
        if (!_compared.TryGetValue(region, out ComparedRegion? compared) || !compared.Unverified.Has(at))
        {
            return null;
        }

        compared.Unverified = compared.Unverified.Without(BlockSet.Of(at, at + 1));
        ForgetIfDone(region, compared);
        return compared.Checksums[at];
    }

    /// <summary>Blocks are about to change, so what comparisons have seen of them is outdated.</summary>
    public void OnChange(long firstBlock, long endBlock)
    {
        int last = RegionOf(endBlock - 1);
        for (int region = RegionOf(firstBlock); _compared.Count > 0 && region <= last; region++)
        {
            if (_compared.TryGetValue(region, out ComparedRegion? compared))
            {
                compared.Unverified = compared.Unverified.Without(BlocksIn(region, firstBlock, endBlock));
                ForgetIfDone(region, compared);
            }
        }
    }

    /// <summary>Forgets what comparisons have seen.</summary>
    public void Trim() => _compared.Clear();

    public void Grow(int regions)
    {
        Stale.Grow(regions);
        Unfilled.Grow(regions);
    }

    private static BlockSet BlocksIn(int region, long firstBlock, long endBlock)
    {
        long start = (long)region * BlockSet.Blocks;
        return BlockSet.Of(
            (int)Math.Max(0, firstBlock - start), (int)Math.Min(BlockSet.Blocks, endBlock - start));
    }

    private ComparedRegion ComparedOf(int region)
    {
        if (!_compared.TryGetValue(region, out ComparedRegion? compared))
        {
            if (_compared.Count == MaxCompared)
            {
                _compared.RemoveAt(0);
            }

            _compared.Add(region, compared = new ComparedRegion());
        }

        return compared;
    }

    private void ForgetIfDone(int region, ComparedRegion compared)
    {
        if (compared.Unverified.IsEmpty && !Contains(region))
        {
            _ = _compared.Remove(region);
        }
    }

    private sealed class ComparedRegion
    {
        public BlockSet Read { get; set; }

        public BlockSet Unverified { get; set; }

        public uint[] Checksums => field ??= new uint[BlockSet.Blocks];
    }
}
