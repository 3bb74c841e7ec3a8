using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>The state that one replica has reported to a candidate writer.</summary>
internal sealed class ReplicaClaim
{
    private readonly HistoryPoint[] _history;
    private readonly List<IntentRun> _intents = [];
    private readonly List<MissingRun> _missing = [];
    private readonly List<OutOfOrderEntry> _outOfOrder = [];
    private readonly HashSet<long> _uncommitted = [];
    private readonly Dictionary<long, Digest> _digests = [];
    private readonly Dictionary<long, ulong[]> _pages = [];

    /// <summary>Begins with the head of a claim that was granted.</summary>
    public ReplicaClaim(scoped in Claim claim)
    {
        Applied = claim.Applied.Value;
        Durable = claim.Durable.Value;
        Flags = claim.Flags;
        VoidedIn = claim.VoidedIn.Value;
        View = claim.View.Value;
        Configuration = claim.Configuration.Value;
        _history = HistoryOf(claim.History);
    }

    public ulong Applied { get; }

    public ulong Durable { get; }

    public ReplicaFlags Flags { get; }

    public ulong VoidedIn { get; }

    public ulong View { get; }

    /// <summary>Number of the newest configuration that it has recorded; 0 for none.</summary>
    public ulong Configuration { get; }

    /// <summary>Number of list parts received.</summary>
    public int Parts { get; private set; }

    /// <summary>Whether all its lists have been received.</summary>
    public bool IsComplete { get; private set; }

    /// <summary>Whether it may have lost what it had acknowledged.</summary>
    public bool IsVoid => (Flags & (ReplicaFlags.Voided | ReplicaFlags.Failed)) != ReplicaFlags.None;

    /// <summary>Whether its files are copies, whose image may lack what it claims.</summary>
    public bool IsCopy => VoidedIn == ConditionEntry.EpochOfCopies;

    /// <summary>Whether it failed to bring data to stable media.</summary>
    public bool HasFailed => (Flags & ReplicaFlags.Failed) != ReplicaFlags.None;

    /// <summary>Whether it can take part in an epoch.</summary>
    public bool IsUsable => (Flags & ReplicaFlags.Learner) == ReplicaFlags.None;

    public ReadOnlySpan<HistoryPoint> History => _history;

    public HistoryPoint LastHistory => _history.Length > 0 ? _history[^1] : default;

    public IReadOnlyList<IntentRun> Intents => _intents;

    public IReadOnlyList<MissingRun> Missing => _missing;

    public IReadOnlyList<OutOfOrderEntry> OutOfOrder => _outOfOrder;

    public IReadOnlyDictionary<long, Digest> VersionDigests => _digests;

    /// <summary>The regions that may hold data that is not durable on W.</summary>
    public IReadOnlySet<long> Uncommitted => _uncommitted;

    /// <summary>
    /// Highest sequence anywhere in the claim. For an epoch without operations, the one before its first.
    /// </summary>
    public ulong HighestSequence
    {
        get
        {
            ulong position = Math.Max(LastHistory.Sequence, 1) - 1;
            ulong highest = Math.Max(Math.Max(Applied, Durable), position);
            foreach (OutOfOrderEntry entry in _outOfOrder)
            {
                highest = Math.Max(highest, entry.Sequence.Value);
            }

            foreach (MissingRun run in _missing)
            {
                highest = Math.Max(highest, run.OldSequence.Value);
            }

            return highest;
        }
    }

    /// <summary>Converts a history to the store's form.</summary>
    public static HistoryPoint[] HistoryOf(scoped in MessageList<HistoryEntry> entries)
    {
        var history = new HistoryPoint[entries.Count];
        int i = 0;
        foreach (HistoryEntry entry in entries)
        {
            history[i++] = new HistoryPoint(entry.Epoch.Value, entry.First.Value);
        }

        return history;
    }

    /// <summary>Takes a part of the lists.</summary>
    /// <returns>Whether it is the next one, and in order.</returns>
    public bool TryAdd(scoped in ClaimEntries entries)
    {
        // Without its last list, a claim would say that all its data is durable on W.
        bool endsEarly = !entries.HasMore && entries.List != ClaimList.Uncommitted;
        if (IsComplete || entries.Part != Parts || endsEarly)
        {
            return false;
        }

        Parts++;
        IsComplete = !entries.HasMore;
        foreach (IntentRun run in entries.Intents)
        {
            _intents.Add(run);
        }

        foreach (MissingRun run in entries.Missing)
        {
            if (_missing.Count > 0 && run.FirstRegion < _missing[^1].FirstRegion + _missing[^1].Count)
            {
                return false;
            }

            _missing.Add(run);
        }

        foreach (OutOfOrderEntry entry in entries.OutOfOrder)
        {
            _outOfOrder.Add(entry);
        }

        foreach (VersionDigest digest in entries.VersionDigests)
        {
            _digests[digest.Page] = digest.Digest;
        }

        foreach (IntentRun run in entries.Uncommitted)
        {
            for (long grain = run.FirstGrain; grain < run.FirstGrain + run.Count;
                grain += StoreFormat.GrainsPerRegion - grain % StoreFormat.GrainsPerRegion)
            {
                _ = _uncommitted.Add(grain / StoreFormat.GrainsPerRegion);
            }
        }

        return true;
    }

    /// <summary>Takes the versions of a page.</summary>
    public void Add(scoped in Versions versions)
    {
        ulong[] page = new ulong[MessageLimits.RegionsPerVersionPage];
        long first = versions.Page * MessageLimits.RegionsPerVersionPage;
        foreach (VersionRun run in versions.Runs)
        {
            for (long region = run.FirstRegion; region < run.FirstRegion + run.Count; region++)
            {
                if (region >= first && region < first + page.Length)
                {
                    page[region - first] = run.Version.Value;
                }
            }
        }

        _pages[versions.Page] = page;
    }

    /// <summary>Whether the versions of a page have been received, or are known to be 0.</summary>
    public bool HasPage(long page) => _pages.ContainsKey(page) || !_digests.ContainsKey(page);

    /// <summary>The version of a region whose page has been received.</summary>
    public ulong VersionOf(long region) =>
        _pages.TryGetValue(region / MessageLimits.RegionsPerVersionPage, out ulong[]? page)
            ? page[region % MessageLimits.RegionsPerVersionPage] : 0;

    /// <summary>What it claims for a region: claims count per region, not per replica.</summary>
    public HistoryPoint ClaimOf(long region) =>
        TryGetMissing(region, out MissingRun run)
        ? new HistoryPoint(run.OldEpoch.Value, run.OldSequence.Value)
        : new HistoryPoint(LastHistory.Epoch, Applied);

    /// <summary>Whether a region is missing there.</summary>
    public bool IsMissing(long region) => TryGetMissing(region, out _);

    /// <summary>Whether it lists a region among its intents, and so does not vouch for its data.</summary>
    public bool Doubts(long region)
    {
        long first = region * StoreFormat.GrainsPerRegion;
        int low = 0, high = _intents.Count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            bool isBehind = first >= _intents[middle].FirstGrain + _intents[middle].Count;
            (low, high) = isBehind ? (middle + 1, high) : (low, middle);
        }

        return low < _intents.Count && _intents[low].FirstGrain < first + StoreFormat.GrainsPerRegion;
    }

    // Binary search: the runs are sorted by region, and there may be very many.
    private bool TryGetMissing(long region, out MissingRun found)
    {
        int low = 0, high = _missing.Count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            bool isBehind = region >= _missing[middle].FirstRegion + _missing[middle].Count;
            low = isBehind ? middle + 1 : low;
            high = isBehind ? high : middle;
        }

        found = low < _missing.Count ? _missing[low] : default;
        return low < _missing.Count && region >= found.FirstRegion;
    }
}
