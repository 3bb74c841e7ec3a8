using Ublk.Replication.Changes;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// A volume's epochs and region versions at one moment, which tell what has changed since an earlier one
/// (docs/internals/replication.md, section 11). Immutable.
/// </summary>
/// <param name="BlockBytes">Its logical block.</param>
/// <param name="Sequence">The last operation before that moment.</param>
/// <param name="History">The epochs that the replica went through, ascending; at least one.</param>
/// <param name="Versions">For each region, a sequence that is not below its last change.</param>
internal sealed record ChangeTable(
    VolumeId Volume, long SizeBytes, int BlockBytes, ulong Sequence, HistoryPoint[] History,
    VersionRuns Versions)
{
    // No sequence has this bit.
    private const ulong TaggedBit = 1ul << 63;

    /// <summary>The tag of each epoch; empty if an older program has saved the table.</summary>
    public EpochTag[] Tags { get; init; } = [];

    /// <summary>
    /// Which blocks of the regions have changed; it may also list changes after the moment.
    /// </summary>
    public ChangeRecord Blocks { get; init; } = new();

    /// <summary>The moment.</summary>
    public ChangeMark Mark => new(Volume, History[^1].Epoch, TaggedFirst(History.Length - 1), Sequence);

    /// <summary>The regions that were ever written; all others read as zeros.</summary>
    public List<ByteRange> Written() => NewerThan(0, new ChangeRecord());

    /// <inheritdoc cref="IFrozenImage.ChangedAsync" path="/summary"/>
    /// <param name="since">The earlier moment.</param>
    /// <param name="blocks">Stands in for <see cref="Blocks"/>.</param>
    public List<ByteRange>? ChangedSince(ChangeMark since, IChangedBlocks? blocks = null) =>
        IsInPast(since) ? NewerThan(since.Sequence, blocks ?? Blocks) : null;

    /// <summary>
    /// Whether the volume has lost a moment that it once had. A replica that was away then, or was added
    /// later, merely does not know it.
    /// </summary>
    public bool HasLost(ChangeMark mark)
    {
        int next = Array.FindIndex(History, point => point.Epoch > mark.Epoch);
        bool mayHaveMissed =
            next == 0 || (next > 0 && TagAt(next) is { FollowsAbsence: true } or { Writer: 0 });
        return mark.Volume == Volume && !mayHaveMissed && !IsInPast(mark);
    }

    // An import begins epochs anew, and a loss ends an epoch before what was once durable.
    private bool IsInPast(ChangeMark mark)
    {
        int at = Array.FindIndex(History, point => point.Epoch == mark.Epoch);
        return mark.Volume == Volume && at >= 0 && !MayHaveLostSince(at) &&
            IsNamedBy(at, mark.First) && mark.Sequence <= KnownEndOf(at);
    }

    // Tags are compared only if both have one, so that an upgrade costs no full copy.
    private bool IsNamedBy(int at, ulong first)
    {
        if (first < TaggedBit)
        {
            return first == History[at].Sequence;
        }

        if (TagAt(at).Writer == 0)
        {
            return (uint)first == (uint)History[at].Sequence;
        }

        return first == TaggedFirst(at);
    }

    // Only the very next epoch tells where one has ended. A later one begins so much higher that operations
    // which were lost would seem to be there.
    private ulong KnownEndOf(int at)
    {
        if (at == History.Length - 1)
        {
            return Sequence;
        }

        if (TagAt(at + 1).FollowsAbsence)
        {
            return History[at].Sequence - 1;
        }

        return EpochHistory.EndBefore(History[at + 1]);
    }

    private ulong TaggedFirst(int at) => TagAt(at).Writer == 0 ? History[at].Sequence
        : TaggedBit | (History[at].Sequence ^ ((ulong)TagAt(at).Writer << 32));

    private EpochTag TagAt(int at) => Tags is [] ? default : Tags[at];

    // Half, because the cluster counts the skip from the last epoch that its recovered metadata remembers.
    private bool MayHaveLostSince(int at) => History.Skip(at).Zip(History.Skip(at + 1))
        .Any(pair => pair.Second.Epoch - pair.First.Epoch >= EpochHistory.SkippedAtLoss / 2);

    private List<ByteRange> NewerThan(ulong sequence, IChangedBlocks blocks)
    {
        List<ByteRange> ranges = [];
        foreach ((int at, ulong version) in
            from run in Versions.Runs
            where run.Version > sequence
            from region in Enumerable.Range(run.First, run.End - run.First)
            select (region, run.Version))
        {
            (long offset, int length) = StoreFormat.RangeOfRegion(at, SizeBytes);
            foreach ((int first, int stop) in blocks.Since(sequence, at, version).Runs())
            {
                int start = first * BlockSet.BlockBytes;
                if (start < length)
                {
                    int bytes = Math.Min(length, stop * BlockSet.BlockBytes) - start;
                    ByteRange.Append(ranges, new ByteRange(offset + start, bytes));
                }
            }
        }

        return ranges;
    }
}
