using Ublk.Replication.Snapshots;
using static Ublk.Backups.RangeCuts;

namespace Ublk.Backups.Packs;

/// <summary>What a run keeps of a segment, and what it reads from the volume.</summary>
/// <param name="Blobs">For each new blob, its ranges of the volume.</param>
internal sealed record SegmentPlan(long Number, SegmentIndex Kept, IReadOnlyList<ByteRange[]> Blobs);

/// <summary>
/// Decides what a run stores of one section. Besides the changes, that is what the repository has lost, and
/// as much old data as keeps restores fast (docs/internals/data-protection.md). No I/O.
/// </summary>
internal sealed class SectionPlan
{
    /// <summary>The most old blobs that a segment keeps. It gets at most 64 new ones.</summary>
    public const int MaxKeptBlobs = 256;

    // A merge leaves this much room, so that not every run stores the last merge's result again.
    private const int MergedBlobs = 32;

    // The share of the changed bytes that may be stored on top of them, to give up packs with much old data.
    private const double CleaningShare = 0.75;

    // Those are the packs of which less than this share is in use.
    private const double CleanedBelow = 0.7;

    // After a large discard, later changes may be too few to pay for the cleaning. So beyond this share of
    // old data, a run cleans until that is a half.
    private const double MostOldShare = 0.6;

    private readonly long _sizeBytes;
    private readonly Func<ChunkName, bool> _isStored;
    private readonly ILookup<long, ByteRange> _data;
    private readonly ILookup<long, ByteRange> _changed;
    private readonly Dictionary<(long Segment, ChunkName Pack), long> _cleaned = [];

    /// <param name="parent">The section in the earlier backup.</param>
    /// <param name="data">Where the section may hold data.</param>
    /// <param name="changed">What has changed in it since that backup.</param>
    /// <param name="isStored">Whether the repository has a pack.</param>
    public SectionPlan(
        SectionIndex parent, IEnumerable<ByteRange> data, IReadOnlyList<ByteRange> changed, long sizeBytes,
        Func<ChunkName, bool> isStored)
    {
        (_sizeBytes, _isStored) = (sizeBytes, isStored);
        (_data, _changed) =
            (ByUnit(data, SegmentIndex.SegmentBytes), ByUnit(changed, SegmentIndex.SegmentBytes));
        ChooseCleaning(parent, (long)(changed.Sum(range => range.LengthBytes) * CleaningShare));
        IEnumerable<long> harmed = parent.Segments
            .Where(one => !isStored(one.Index.Holder) || !one.Packs.All(use => isStored(use.Pack)))
            .Select(one => one.Number);
        Touched =
        [
            .. _changed.Select(segment => segment.Key).Union(harmed)
                .Union(_cleaned.Keys.Select(key => key.Segment)).Order(),
        ];
    }

    /// <summary>The segments that get a new index, in ascending order.</summary>
    public IReadOnlyList<long> Touched { get; }

    /// <param name="parent">The segment in the earlier backup; null if its index is lost.</param>
    public SegmentPlan Of(long number, SegmentIndex? parent)
    {
        ByteRange[] stale =
            parent is null ? [SegmentIndex.RangeOf(number, _sizeBytes)] : [.. _changed[number]];
        SegmentIndex unchanged = (parent ?? SegmentIndex.Empty).Without(stale);
        List<ByteRange> moved =
        [
            .. from extent in unchanged.Extents
               group extent by extent.Blob.Holder into pack
               let bytes = _isStored(pack.Key) ? _cleaned.GetValueOrDefault((number, pack.Key))
                   : long.MaxValue
               from range in FirstBytes(pack, bytes)
               orderby range.OffsetBytes
               select range,
        ];
        SegmentIndex kept = unchanged.Without(moved);
        if (kept.LiveBytes.Count > MaxKeptBlobs)
        {
            HashSet<Blob> smallest = [.. kept.LiveBytes.OrderBy(blob => blob.Value)
                .Take(kept.LiveBytes.Count - MaxKeptBlobs + MergedBlobs).Select(blob => blob.Key)];
            moved.AddRange(kept.Extents.Where(one => smallest.Contains(one.Blob)).Select(one => one.Range));
            kept = new SegmentIndex(kept.Extents.Where(one => !smallest.Contains(one.Blob)));
        }

        return new SegmentPlan(
            number, kept, [.. BlobsOf(DataRanges.Common(DataRanges.Union(stale, moved), _data[number]))]);
    }

    // An extent that fits only in part is cut at a page, which is whole blocks of any volume.
    private static IEnumerable<ByteRange> FirstBytes(IEnumerable<Extent> extents, long mostBytes)
    {
        const int PageBytes = 4096;
        foreach (Extent extent in extents)
        {
            long length = extent.LengthBytes <= mostBytes ? extent.LengthBytes
                : mostBytes / PageBytes * PageBytes;
            if (length == 0)
            {
                yield break;
            }

            mostBytes -= length;
            yield return new ByteRange(extent.OffsetBytes, length);
        }
    }

    // The new bytes of one MiB stay together, so data without gaps gives one blob for each MiB.
    private static IEnumerable<ByteRange[]> BlobsOf(IEnumerable<ByteRange> reads)
    {
        List<ByteRange> open = [];
        long openBytes = 0;
        foreach (IGrouping<long, ByteRange> chunk in ByUnit(reads, Manifest.ChunkBytes))
        {
            long bytes = chunk.Sum(range => range.LengthBytes);
            if (openBytes + bytes > Manifest.ChunkBytes)
            {
                yield return [.. open];
                (open, openBytes) = ([], 0);
            }

            open.AddRange(chunk);
            openBytes += bytes;
        }

        if (open.Count > 0)
        {
            yield return [.. open];
        }
    }

    // The emptiest packs come first, because they free the most for each byte that is stored again.
    private void ChooseCleaning(SectionIndex parent, long budgetBytes)
    {
        var packs =
            (from segment in parent.Segments
             from use in segment.Packs
             group (segment.Number, use.LiveBytes) by use.Pack into pack
             let liveBytes = pack.Sum(use => use.LiveBytes)
             let allBytes = parent.PackBytes[pack.Key]
             orderby (double)liveBytes / allBytes
             select (Uses: pack, LiveBytes: liveBytes, OldBytes: allBytes - liveBytes)).ToArray();

        (long live, long old) = (packs.Sum(pack => pack.LiveBytes), packs.Sum(pack => pack.OldBytes));
        long excessBytes = old > MostOldShare * (live + old) ? old - live : 0;
        foreach ((var uses, long liveBytes, long oldBytes) in
            packs.Where(pack => pack.LiveBytes < CleanedBelow * (pack.LiveBytes + pack.OldBytes)))
        {
            budgetBytes = excessBytes > 0 ? Math.Max(budgetBytes, liveBytes) : budgetBytes;
            excessBytes -= oldBytes;
            foreach ((long number, long usedBytes) in uses.TakeWhile(_ => budgetBytes > 0))
            {
                _cleaned[(number, uses.Key)] = Math.Min(usedBytes, budgetBytes);
                budgetBytes -= usedBytes;
            }
        }
    }
}
