using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Tells the writer which regions are holes, and makes missing regions whole that are holes both here and at
/// their source (docs/internals/replication.md, rule 26). The stream does not wait for a search, so a region
/// counts only if nothing could change it meanwhile. Whatever is left out is compared or copied as usual.
/// </summary>
/// <param name="isInStream">Whether a session is the writer's, and its epoch has started.</param>
internal sealed class ReplicaHoles(
    ReplicaContext context, ReplicaFlushes flushes, ReplicaResync resync, Predicate<int> isInStream)
{
    /// <summary>Stands for the regions of an offer where a record names the region that is whole.</summary>
    public const int Offered = int.MaxValue;

    // A writer has one for each other replica and one for a scrub. Those of ended sessions may still run.
    private const int MaxSearches = 2 * ReplicaMask.Places;

    private readonly Dictionary<ulong, Search> _searches = [];
    private (Search Offer, ulong Sync)? _syncing;
    private Search? _recording;
    private ulong _lastSearch;
    private bool _hasSyncedChecksums;

    /// <summary>Whether no request is open.</summary>
    public bool IsIdle => _searches.Count == 0 && _syncing is null && _recording is null;

    /// <summary>Takes a request.</summary>
    /// <returns>Null, or why the session has to end.</returns>
    public string? Accept(int session, scoped in HolesRequest request)
    {
        if (request.Epoch.Value != context.State.Promise.Epoch ||
            RegionRuns.Read(request.Runs, context.State.Missing.Regions) is not { } regions)
        {
            return "a search for holes is of another epoch, or its regions are invalid";
        }

        var search = new Search(session, request.Epoch, request.Id, request.IsOffer, RegionRuns.None);
        context.Checksums.Sync.Want(); // The search reads their file.
        if (!request.IsOffer && request.Position.Value <= resync.HighestAccepted())
        {
            Begin(search with { Regions = regions.WithVersions((region, _) => SettledVersionOf(region)) });
        }
        else if (request.IsOffer && _syncing is null && MayTell(search))
        {
            // A hole may come from a discard or a piece that is not on stable media yet.
            ulong applied = resync.Applied();
            regions = regions.Where((region, version) => version <= applied && MayTake(region, version));
            search = search with { Regions = regions };
            (_syncing, _hasSyncedChecksums) = ((search, flushes.Begun + 1), false);
            context.Checksums.Sync.WhenSynced(
                () => _hasSyncedChecksums |= ReferenceEquals(_syncing?.Offer, search));
            flushes.WantAnyway();
        }
        else
        {
            Answer(search);
        }

        return null;
    }

    /// <summary>Goes on with an offer whose sync has ended, or may never end.</summary>
    public void Step()
    {
        if (_syncing is var (offer, sync) &&
            ((flushes.Ended >= sync && _hasSyncedChecksums) || !MayTell(offer)))
        {
            _syncing = null;
            Begin(offer);
        }
    }

    /// <summary>A search has ended.</summary>
    public void OnFound(ulong number, RegionRuns holes)
    {
        Search search = _searches[number];
        _ = _searches.Remove(number);

        // Only a read ends the report of a corrupt block, even if it was discarded since.
        holes = MayTell(search) ? context.Checksums.Corrupt.LeaveOut(holes) : RegionRuns.None;
        if (search.IsOffer)
        {
            Record(search with { Regions = holes.Where(MayRecord).Shortened() });
        }
        else
        {
            holes = holes.Where((region, version) => SettledVersionOf(region) == version);
            foreach ((long first, long count, _) in holes.Runs)
            {
                context.Checksums.Doubts.Remove((int)first, (int)count);
            }

            Answer(search with { Regions = holes.Shortened() });
        }
    }

    /// <summary>The regions of an offer are whole.</summary>
    public void OnRecorded()
    {
        Answer(_recording!);
        _recording = null;
    }

    // After a failure, the filesystem may show a hole that never reaches the disk (rule 14).
    private bool MayTell(Search search) =>
        isInStream(search.Session) && !context.IsFailed && context.Breaking.Count == 0 &&
        !context.State.Condition.HasFlag(ReplicaCondition.Failed);

    // Above D, a write may be in flight, or only in a cache.
    private ulong? SettledVersionOf(int region)
    {
        ulong version = context.Live.Version(region);
        bool isSettled = version <= context.Durable && context.Checksums.Sync.IsSynced(region);
        return isSettled && !context.State.Missing.Contains(region) ? version : null;
    }

    private bool MayTake(int region, ulong version) =>
        context.StaysMissing(region) && !resync.IsCopying(region) &&
        resync.VersionAfterCopy(region, version) == version;

    private bool MayRecord(int region, ulong version) =>
        MayTake(region, version) && context.Checksums.Sync.IsSynced(region);

    private void Begin(Search search)
    {
        if (search.Regions.IsEmpty || _searches.Count == MaxSearches || !MayTell(search))
        {
            Answer(search with { Regions = RegionRuns.None });
            return;
        }

        _searches.Add(++_lastSearch, search);
        context.Effects.FindHoles(_lastSearch, search.Regions);
    }

    // The regions need no intents: the writer offers no version above C, and the sync has taken D there.
    private void Record(Search offer)
    {
        int runBytes = default(RegionVersionRunEntry).EncodedBytes + default(MissingRemoveEntry).EncodedBytes;
        if (offer.Regions.IsEmpty || _recording is not null ||
            context.Log.BeginBatch(offer.Regions.Runs.Length * runBytes) != AppendResult.Queued)
        {
            Answer(offer with { Regions = RegionRuns.None });
            return;
        }

        foreach ((long first, long count, Sequence version) in offer.Regions.Runs)
        {
            for (int region = (int)first; region < first + count; region++)
            {
                context.SetVersion(region, version.Value);
            }

            context.Checksums.Doubts.Remove((int)first, (int)count);
            context.Log.AddToBatch(new RegionVersionRunEntry((uint)first, (uint)count, version.Value));
            context.Log.AddToBatch(new MissingRemoveEntry((uint)first, (uint)count));
        }

        context.Log.EndBatch(ReplicaContext.Name(ReplicaIo.Whole, Offered));
        context.LeavingHoles = offer.Regions;
        resync.Untrack(offer.Regions);
        _recording = offer;
    }

    private void Answer(Search search) => context.Effects.Send(search.Session, new Holes
    {
        Epoch = search.Epoch, Id = search.Id, Runs = new MessageList<VersionRun>(search.Regions.Runs),
    });

    private sealed record Search(int Session, Epoch Epoch, RequestId Id, bool IsOffer, RegionRuns Regions);
}
