using Ublk.Replication.Store;

namespace Ublk.Replication.State;

/// <content>
/// A replica that lags counts where it misses nothing: for an operation in its regions, and for C where it
/// misses nothing of what C passes over (docs/REPLICATION.md, rule 23).
/// </content>
public sealed partial class ReplicaTable
{
    private GrainMap? _unsettled;
    private readonly GrainMap?[] _missing = new GrainMap?[ReplicaMask.Places];

    /// <summary>Replicas of the stream that lag, and have told all that they miss.</summary>
    public ReplicaMask Lagging { get; private set; }

    /// <summary>
    /// Whether operations can be acknowledged now, maybe after a copy of what they touch to one that lags.
    /// </summary>
    public bool CanServe => HasWriteQuorum || Configuration.HasWriteQuorum(Useful);

    /// <summary>Replicas that count, at least somewhere.</summary>
    internal ReplicaMask Useful => Counting | Lagging.Outside(Doubted);

    /// <summary>Those of them that lag, while W are not there without them.</summary>
    internal ReplicaMask Needed => HasWriteQuorum ? default : Useful.Outside(Counting);

    /// <summary>What was written and may not be durable on W.</summary>
    internal TouchedRegions Touched { get; } = new();

    /// <summary>
    /// The epoch began with one replica that has everything, and others that lag: where W have not been whole
    /// since, another one may yet have more than is to be seen here.
    /// </summary>
    /// <param name="regions">Regions of the volume.</param>
    internal void BeginUnsettled(int regions)
    {
        _unsettled = new GrainMap(regions);
        _unsettled.Add(0, regions);
    }

    /// <summary>Whether a range may be shown: W have had all of it in this epoch.</summary>
    /// <param name="offsetBytes">Start.</param>
    /// <param name="lengthBytes">Length.</param>
    internal bool IsSettled(long offsetBytes, long lengthBytes)
    {
        if (_unsettled is null)
        {
            return true;
        }

        (int first, int last) = StoreFormat.RegionsOf(offsetBytes, lengthBytes);
        last = Math.Min(last, _unsettled.Grains - 1); // What has grown since was written in this epoch.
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

    /// <summary>What a replica misses; null for one that does not lag, or has not told all of it.</summary>
    /// <param name="place">Its place.</param>
    public GrainMap? MissingAt(int place) => Lagging.Has(place) ? _missing[place] : null;

    /// <summary>Replicas that have all of a range.</summary>
    /// <param name="offsetBytes">Start.</param>
    /// <param name="lengthBytes">Length.</param>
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
    /// <param name="offsetBytes">Start.</param>
    /// <param name="lengthBytes">Length.</param>
    internal bool HasWriteQuorumIn(long offsetBytes, long lengthBytes) =>
        HasWriteQuorum || Configuration.HasWriteQuorum(WholeIn(offsetBytes, lengthBytes));

    /// <summary>A replica of the stream has told all that it misses.</summary>
    /// <param name="place">Its place.</param>
    /// <param name="missing">That; regions leave it as they become whole.</param>
    internal void Lag(int place, GrainMap missing)
    {
        _missing[place] = missing;
        Lagging = Lagging.Set(place, InStream.Has(place) && !Counting.Has(place));
    }

    /// <summary>Looks whether more is durable on W than was known.</summary>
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
