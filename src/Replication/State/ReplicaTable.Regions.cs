using Ublk.Replication.Store;

namespace Ublk.Replication.State;

/// <content>
/// A lagging replica counts for an operation if it misses none of the operation's regions. It counts for C if
/// it misses no region written above C (docs/internals/replication.md, rule 23).
/// </content>
public sealed partial class ReplicaTable
{
    private GrainMap? _unsettled;
    private readonly GrainMap?[] _missing = new GrainMap?[ReplicaMask.Places];

    /// <summary>Lagging replicas in the stream that have reported all their missing regions.</summary>
    public ReplicaMask Lagging { get; private set; }

    /// <summary>
    /// Whether operations can be acknowledged now, possibly after copying their regions to a lagging replica.
    /// </summary>
    public bool CanServe => HasWriteQuorum || Configuration.HasWriteQuorum(Useful);

    /// <summary>Replicas that count in at least some regions.</summary>
    internal ReplicaMask Useful => Counting | Lagging.Outside(Doubted);

    /// <summary>The lagging ones among them, if there is no write quorum without them.</summary>
    internal ReplicaMask Needed => HasWriteQuorum ? default : Useful.Outside(Counting);

    /// <summary>What was written and may not be durable on W.</summary>
    internal TouchedRegions Touched { get; } = new();

    /// <summary>
    /// Marks all regions as unsettled after a led start. Until a region has been whole on W replicas, an
    /// absent replica may have newer data in it than the leader.
    /// </summary>
    /// <param name="regions">Regions of the volume.</param>
    internal void BeginUnsettled(int regions)
    {
        _unsettled = new GrainMap(regions);
        _unsettled.Add(0, regions);
    }

    /// <summary>Whether a range may be read: it has been whole on W replicas in this epoch.</summary>
    internal bool IsSettled(long offsetBytes, long lengthBytes)
    {
        if (_unsettled is null)
        {
            return true;
        }

        (int first, int last) = StoreFormat.RegionsOf(offsetBytes, lengthBytes);
        last = Math.Min(last, _unsettled.Grains - 1); // Regions added since then belong to this epoch.
        for (int region = _unsettled.NextIn(first); region <= last; region = _unsettled.NextIn(region + 1))
        {
            if (!HasWriteQuorumIn((long)region * StoreFormat.RegionBytes, 1))
            {
                return false;
            }

            _unsettled.Remove(region, 1);
        }

        return true;
    }

    /// <summary>A replica's missing regions; null if it does not lag or has not reported them all.</summary>
    public GrainMap? MissingAt(int place) => Lagging.Has(place) ? _missing[place] : null;

    /// <summary>Replicas that have all of a range.</summary>
    internal ReplicaMask WholeIn(long offsetBytes, long lengthBytes)
    {
        ReplicaMask whole = Counting;
        foreach (int place in Useful.Outside(Counting))
        {
            (int first, int last) = StoreFormat.RegionsOf(offsetBytes, lengthBytes);
            GrainMap missing = _missing[place]!;
            bool isWhole = last < missing.Grains && !missing.ContainsAny(first, last - first + 1);
            whole = whole.Set(place, isWhole);
        }

        return whole;
    }

    /// <summary>Whether W replicas have all of a range.</summary>
    internal bool HasWriteQuorumIn(long offsetBytes, long lengthBytes) =>
        HasWriteQuorum || Configuration.HasWriteQuorum(WholeIn(offsetBytes, lengthBytes));

    /// <summary>A replica in the stream has reported all its missing regions.</summary>
    /// <param name="missing">The regions; they are removed as they become whole.</param>
    internal void Lag(int place, GrainMap missing)
    {
        _missing[place] = missing;
        Lagging = Lagging.Set(place, InStream.Has(place) && !Counting.Has(place));
    }

    /// <summary>Advances C if more is now durable on W replicas.</summary>
    /// <returns>Whether <see cref="Committed"/> rose.</returns>
    internal bool Commit()
    {
        ReplicaMask eligible = Counting;
        foreach (int place in Needed)
        {
            bool isOwed = Touched.NextIn(_missing[place]!, 0) >= 0;
            eligible = eligible.Set(place, !isOwed);
        }

        long held = Configuration.HighestHeld(_durable, eligible);
        if (held <= (long)Committed)
        {
            return false;
        }

        Committed = (ulong)held;
        Touched.OnCommitted(Committed);
        return true;
    }
}
