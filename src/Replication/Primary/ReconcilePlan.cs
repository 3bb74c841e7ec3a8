using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// The regions that may differ between replicas, and the source of each (docs/internals/replication.md,
/// section 6 steps 3 and 4). Computed from claims alone.
/// </summary>
internal sealed class ReconcilePlan
{
    private readonly ReplicaClaim?[] _claims;
    private readonly VolumeConfiguration _configuration;
    private readonly int _local;
    private readonly long _sizeBytes;
    private readonly ulong _common;

    /// <summary>Creates a plan from a sufficient set of claims.</summary>
    /// <param name="claims">One for each place.</param>
    /// <param name="history">The history that the volume goes on from.</param>
    public ReconcilePlan(ReplicaClaim?[] claims, Lineage history, PrimaryOptions options)
    {
        _claims = claims;
        _configuration = options.Configuration;
        _local = options.Local;
        _sizeBytes = options.SizeBytes;
        _common = history.CommonOfParted(claims);
        Uncertain = new GrainMap(MetadataState.RegionsOf(_sizeBytes));
        for (int place = 0; place < claims.Length; place++)
        {
            Failed = Failed.Set(place, claims[place] is { HasFailed: true });
        }
    }

    /// <summary>Replicas that failed to bring data to stable media.</summary>
    public ReplicaMask Failed { get; }

    /// <summary>Regions that may differ.</summary>
    public GrainMap Uncertain { get; }

    private bool HavePartedHistories => _common != ulong.MaxValue;

    /// <summary>
    /// The version pages to compare: those that differ, or all if histories have diverged, because later
    /// sequences may then be equal by chance.
    /// </summary>
    public List<long> PagesToCompare()
    {
        var pages = new SortedSet<long>();
        foreach (ReplicaClaim? claim in _claims)
        {
            foreach (long page in claim?.VersionDigests.Keys ?? [])
            {
                if (HavePartedHistories ||
                    _claims.Any(other => other is not null && !IsSame(claim!, other, page)))
                {
                    pages.Add(page);
                }
            }
        }

        return [.. pages];
    }

    /// <summary>Finds all regions that may differ. The given version pages must have arrived.</summary>
    /// <param name="pages">The pages to compare.</param>
    public void Find(List<long> pages)
    {
        int regions = Uncertain.Grains;
        foreach (ReplicaClaim? claim in _claims)
        {
            foreach (IntentRun run in claim?.Intents ?? [])
            {
                long first = run.FirstGrain / StoreFormat.GrainsPerRegion;
                long last = (run.FirstGrain + run.Count - 1) / StoreFormat.GrainsPerRegion;
                Uncertain.AddWithin(first, last - first + 1);
            }

            foreach (MissingRun run in claim?.Missing ?? [])
            {
                Uncertain.AddWithin(run.FirstRegion, run.Count);
            }
        }

        foreach (long page in pages)
        {
            long first = page * MessageLimits.RegionsPerVersionPage;
            long end = Math.Min(regions, first + MessageLimits.RegionsPerVersionPage);
            for (long region = first; region < end; region++)
            {
                if (HasDifferentVersions(region))
                {
                    Uncertain.AddWithin(region, 1);
                }
            }
        }
    }

    /// <summary>The byte range of a region.</summary>
    public (long OffsetBytes, int LengthBytes) RangeOf(int region) =>
        StoreFormat.RangeOfRegion(region, _sizeBytes);

    /// <summary>
    /// The source of a region: the replica with the highest claim. If that one is a copy, another takes its
    /// place where that loses no acknowledged write (rule 31).
    /// </summary>
    public int SourceOf(int region)
    {
        int best = -1;
        for (int place = 0; place < _claims.Length; place++)
        {
            if (_claims[place] is not null && (best < 0 || IsBetter(place, best, region)))
            {
                best = place;
            }
        }

        int sure = -1;
        bool isCopy = _claims[best]!.IsCopy, areOthersEnough = isCopy && HasSoundQuorumIn(region);
        for (int place = 0; isCopy && place < _claims.Length; place++)
        {
            if (_claims[place] is { IsCopy: false } &&
                (areOthersEnough || IsSureOfSame(place, _claims[best]!, region)) &&
                (sure < 0 || IsBetter(place, sure, region)))
            {
                sure = place;
            }
        }

        return sure < 0 ? best : sure;
    }

    /// <summary>
    /// The other replicas that could be a region's source just as well: they claim as much, are as sound, and
    /// no operation there was applied out of order (rule 36).
    /// </summary>
    public ReplicaMask WitnessesOf(int region, int source)
    {
        (long offset, int length) = RangeOf(region);
        ReplicaClaim best = _claims[source]!;
        ReplicaMask witnesses = default;
        for (int place = 0; place < _claims.Length; place++)
        {
            if (_claims[place] is not { } claim)
            {
                continue;
            }

            if (claim.OutOfOrder.Any(
                entry =>
                    entry.OffsetBytes < offset + length && offset < entry.OffsetBytes + entry.LengthBytes))
            {
                return default;
            }

            bool isAsSound =
                !claim.HasFailed && (best.IsCopy || !claim.IsCopy) && (best.IsVoid || !claim.IsVoid);
            witnesses = witnesses.Set(place, isAsSound && claim.ClaimOf(region) == best.ClaimOf(region));
        }

        return witnesses.Without(source);
    }

    /// <summary>Uncertain regions in which a replica may lack some of the authoritative data.</summary>
    public GrainMap LacksOf(int place)
    {
        var lacks = new GrainMap(Uncertain.Grains);
        bool isAnyOutOfOrder = Array.Exists(_claims, claim => claim?.OutOfOrder.Count > 0);
        for (int region = Uncertain.NextIn(0); region < Uncertain.Grains;
            region = Uncertain.NextIn(region + 1))
        {
            int source = SourceOf(region);
            if (source != place || isAnyOutOfOrder && OverlaysOf(region, source).Count > 0)
            {
                lacks.Add(region, 1);
            }
        }

        return lacks;
    }

    /// <summary>
    /// Parts of operations that were applied out of order somewhere, and that the source of a region does not
    /// have: in the order of their sequences.
    /// </summary>
    public List<Overlay> OverlaysOf(int region, int source)
    {
        HistoryPoint best = _claims[source]!.ClaimOf(region);
        (long offset, int length) = RangeOf(region);
        var overlays = new List<Overlay>();
        for (int place = 0; place < _claims.Length; place++)
        {
            if (place == source || _claims[place] is not { } claim || claim.IsMissing(region) ||
                claim.LastHistory.Epoch != best.Epoch)
            {
                continue;
            }

            foreach (OutOfOrderEntry entry in claim.OutOfOrder)
            {
                long start = Math.Max(offset, entry.OffsetBytes);
                long end = Math.Min(offset + length, entry.OffsetBytes + entry.LengthBytes);
                if (start < end && entry.Sequence.Value > best.Sequence)
                {
                    overlays.Add(new Overlay(
                        place, HoldersOf(entry.Sequence, region, best.Epoch), entry.Sequence.Value, start,
                        (int)(end - start)));
                }
            }
        }

        // If several replicas have an operation, any of their copies will do.
        return [.. overlays.OrderBy(overlay => overlay.Sequence).DistinctBy(overlay => overlay.Sequence)];
    }

    private ReplicaMask HoldersOf(Sequence sequence, int region, ulong epoch)
    {
        ReplicaMask holders = default;
        for (int place = 0; place < _claims.Length; place++)
        {
            bool isHolder = _claims[place] is { } claim && claim.LastHistory.Epoch == epoch &&
                !claim.IsMissing(region) && claim.OutOfOrder.Any(entry => entry.Sequence == sequence);
            holders = holders.Set(place, isHolder);
        }

        return holders;
    }

    private static bool IsSame(ReplicaClaim one, ReplicaClaim other, long page) =>
        one.VersionDigests.TryGetValue(page, out Digest mine) &&
        other.VersionDigests.TryGetValue(page, out Digest theirs) && mine == theirs;

    // Sequences from after histories diverged cannot be compared across those histories.
    private bool HasDifferentVersions(long region)
    {
        ulong? version = null;
        foreach (ReplicaClaim? claim in _claims)
        {
            if (claim is null)
            {
                continue;
            }

            ulong its = claim.VersionOf(region);
            if (its > _common || version is { } known && known != its)
            {
                return true;
            }

            version = its;
        }

        return false;
    }

    private bool HasSoundQuorumIn(int region)
    {
        ReplicaMask sound = default;
        for (int place = 0; place < _claims.Length; place++)
        {
            sound = sound.Set(place, _claims[place] is { IsVoid: false } claim && !claim.IsMissing(region));
        }

        return _configuration.HasRecoveryQuorum(sound);
    }

    private bool IsSureOfSame(int place, ReplicaClaim other, int region) =>
        _claims[place] is { HasFailed: false } claim && claim.LastHistory == other.LastHistory &&
        !claim.Doubts(region) && !claim.IsMissing(region) && !other.IsMissing(region) &&
        claim.VersionOf(region) == other.VersionOf(region);

    private bool IsBetter(int place, int best, int region)
    {
        int order = ClaimRules.Compare(_claims[place]!.ClaimOf(region), _claims[best]!.ClaimOf(region));
        if (order != 0)
        {
            return order > 0;
        }

        return RankOf(place).CompareTo(RankOf(best)) > 0;
    }

    // Among equal claims, prefer a replica that is not voided, then one that has not failed, then the local
    // one.
    private (bool, bool, bool) RankOf(int place) =>
        (!_claims[place]!.IsVoid, !Failed.Has(place), place == _local);
}
