using System.Buffers.Binary;
using System.IO.Hashing;
using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Reports the replica's state and the lists of its claim (docs/internals/replication.md, section 6 and rules
/// 1, 5). A claim is sent only when nothing is in flight.
/// </summary>
internal sealed class ReplicaClaims
{
    private readonly ReplicaContext _context;
    private readonly ReplicaProgress _progress;
    private int _part;

    /// <summary>Creates the reporter for a replica.</summary>
    public ReplicaClaims(ReplicaContext context, ReplicaProgress progress)
    {
        _context = context;
        _progress = progress;
    }

    /// <summary>Whether A is exact: no memory was lost, or an epoch was started since.</summary>
    public bool IsMemoryIntact { get; set; }

    private MetadataState State => _context.State;

    private ulong VoidedIn => State.Boot.IsCopy ? ConditionEntry.EpochOfCopies : State.VoidedIn;

    private ReplicaFlags Flags
    {
        get
        {
            ReplicaFlags flags = IsMemoryIntact ? ReplicaFlags.MemoryIntact : ReplicaFlags.None;
            flags |= Has(ReplicaCondition.Voided) ? ReplicaFlags.Voided : ReplicaFlags.None;
            flags |= Has(ReplicaCondition.Failed) ? ReplicaFlags.Failed : ReplicaFlags.None;
            return flags;
        }
    }

    /// <summary>Answers the opening of a session.</summary>
    public void SendState(int session, Epoch epoch, PromiseEntry promise)
    {
        bool isInStream = State.History.Last.Epoch == epoch.Value && State.EpochStart.Epoch == epoch.Value;
        _context.Effects.Send(session, new SessionState
        {
            Epoch = epoch,
            PromisedEpoch = new Epoch(promise.Epoch),
            PromisedWriter = promise.Writer,
            Configuration = new ConfigurationNumber(State.Configuration?.Number ?? 0),
            Applied = new Sequence(_progress.Applied),
            Durable = new Sequence(_context.Durable),
            Stage = StageOf(isInStream),
            Flags = Flags,
            MissingRegions = State.Missing.Count,
            History = new MessageList<HistoryEntry>(History()),
        });
    }

    private StreamStage StageOf(bool isInStream)
    {
        if (!isInStream)
        {
            return StreamStage.Behind;
        }

        return State.Missing.Count > 0 ? StreamStage.Resyncing : StreamStage.InStream;
    }

    /// <summary>Sends the claim: its head, then its lists.</summary>
    /// <param name="promises">The promise that was granted, and what is known of C.</param>
    public void SendClaim(int session, ReplicaPromises promises)
    {
        PromiseEntry promise = promises.Current;
        var epoch = new Epoch(promise.Epoch);
        ClaimList last = ClaimList.Uncommitted;
        _context.Effects.Send(session, new Claim
        {
            Epoch = epoch,
            Answer = ClaimAnswer.Granted,
            PromisedEpoch = epoch,
            PromisedWriter = promise.Writer,
            Configuration = new ConfigurationNumber(State.Configuration?.Number ?? 0),
            Applied = new Sequence(_progress.Applied),
            Durable = new Sequence(_context.Durable),
            Flags = Flags,
            View = new View(_context.View),
            VoidedIn = new Epoch(Flags.HasFlag(ReplicaFlags.Voided) ? VoidedIn : 0),
            History = new MessageList<HistoryEntry>(History()),
        });
        _part = 0;
        SendParts(session, epoch, ClaimList.Intents, Intents(), static (message, part) =>
            message with { Intents = new MessageList<IntentRun>(part) }, last);
        SendParts(session, epoch, ClaimList.Missing, Missing(), static (message, part) =>
            message with { Missing = new MessageList<MissingRun>(part) }, last);
        SendParts(session, epoch, ClaimList.OutOfOrder, OutOfOrder(), static (message, part) =>
            message with { OutOfOrder = new MessageList<OutOfOrderEntry>(part) }, last);
        SendParts(session, epoch, ClaimList.VersionDigests, VersionDigests(), static (message, part) =>
            message with { VersionDigests = new MessageList<VersionDigest>(part) }, last);
        List<IntentRun> uncommitted = Uncommitted(promises.CommittedBefore);
        SendParts(session, epoch, ClaimList.Uncommitted, uncommitted, static (message, part) =>
            message with { Uncommitted = new MessageList<IntentRun>(part) }, last);
    }

    /// <summary>Sends the list of missing regions, so that the primary copies them.</summary>
    public void SendMissing(int session, Epoch epoch)
    {
        _part = 0;
        SendParts(session, epoch, ClaimList.Missing, Missing(), static (message, part) =>
            message with { Missing = new MessageList<MissingRun>(part) }, ClaimList.Missing);
    }

    /// <summary>Answers a request for the versions of a page.</summary>
    /// <param name="session">The requesting session.</param>
    public void SendVersions(int session, in VersionsRequest request)
    {
        var runs = new List<VersionRun>();
        int regions = State.Versions.Regions;
        long first = request.Page * MessageLimits.RegionsPerVersionPage;
        long end = Math.Min(regions, first + MessageLimits.RegionsPerVersionPage);
        for (long region = first; region < end;)
        {
            ulong version = VersionOf((int)region);
            long from = region;
            while (region < end && VersionOf((int)region) == version)
            {
                region++;
            }

            if (version != 0)
            {
                runs.Add(new VersionRun(from, region - from, new Sequence(version)));
            }
        }

        _context.Effects.Send(session, new Versions
        {
            Epoch = request.Epoch,
            Page = request.Page,
            Runs = new MessageList<VersionRun>(runs.ToArray()),
        });
    }

    private bool Has(ReplicaCondition condition) =>
        (State.Condition & condition) != ReplicaCondition.Sound;

    // An unknown version is sent as the highest value that a message can carry.
    private ulong VersionOf(int region) => Math.Min(_context.Live.Version(region), MessageLimits.MaxInteger);

    private HistoryEntry[] History()
    {
        ReadOnlySpan<HistoryPoint> points = State.History.Points;
        var history = new HistoryEntry[points.Length];
        for (int i = 0; i < points.Length; i++)
        {
            history[i] = new HistoryEntry(new Epoch(points[i].Epoch), new Sequence(points[i].Sequence));
        }

        return history;
    }

    // If the replica has lost nothing, its region versions describe its data. Otherwise every region that
    // needs its intents is uncertain.
    private List<IntentRun> Intents()
    {
        var unsure = new GrainMap(State.Intents.Grains);
        bool knowsAll = IsMemoryIntact && State.Condition == ReplicaCondition.Sound;
        foreach ((_, int first, int count) in knowsAll ? [] : _context.RequiredIntents())
        {
            unsure.Add(first, count);
        }

        AddUnapplied(unsure);
        var runs = new List<IntentRun>();
        for (int first = unsure.NextIn(0); first < unsure.Grains;)
        {
            int end = unsure.NextOut(first);
            runs.Add(new IntentRun(first, end - first));
            first = unsure.NextIn(end);
        }

        return runs;
    }

    // Adds regions that had changes in flight. An operation that was accepted, but dropped before it reached
    // the image, leaves only its version, so the region would look the same as on replicas that applied it. A
    // region that a reconcile was copying into may be partly copied.
    private void AddUnapplied(GrainMap unsure)
    {
        for (int region = 0; region < State.Versions.Regions; region++)
        {
            if (_context.Live.Version(region) > _progress.Applied)
            {
                int first = region * StoreFormat.GrainsPerRegion;
                unsure.Add(first, Math.Min(StoreFormat.GrainsPerRegion, unsure.Grains - first));
            }
        }
    }

    // By the I-rule, everything else is durable on W replicas.
    private List<IntentRun> Uncommitted(ulong committed)
    {
        var runs = new List<IntentRun>();
        foreach ((int region, int first, int count) in _context.RequiredIntents())
        {
            if (_context.Live.Version(region) > committed)
            {
                runs.Add(new IntentRun(first, count));
            }
        }

        return runs;
    }

    private List<MissingRun> Missing()
    {
        var runs = new List<MissingRun>();
        for (int first = State.Missing.NextMissing(0); first < State.Missing.Regions;)
        {
            int end = State.Missing.EndOfRun(first);
            _ = State.Missing.TryGetClaim(first, out HistoryPoint claim);
            runs.Add(new MissingRun(
                first, end - first, new Epoch(claim.Epoch), new Sequence(claim.Sequence)));
            first = State.Missing.NextMissing(end);
        }

        return runs;
    }

    private List<OutOfOrderEntry> OutOfOrder()
    {
        var entries = new List<OutOfOrderEntry>();
        foreach (LiveOperation operation in _context.Live.Progress().OutOfOrder)
        {
            if (operation.Sequence > _progress.Applied)
            {
                entries.Add(new OutOfOrderEntry(
                    new Sequence(operation.Sequence), (Mutation)operation.Operation,
                    operation.OffsetBytes, operation.LengthBytes));
            }
        }

        return entries;
    }

    private List<VersionDigest> VersionDigests()
    {
        const int Page = MessageLimits.RegionsPerVersionPage;
        var digests = new List<VersionDigest>();
        byte[] versions = new byte[8 * Page];
        int regions = State.Versions.Regions;
        for (int page = 0; page * Page < regions; page++)
        {
            bool isAny = false;
            for (int i = 0; i < Page; i++)
            {
                int region = page * Page + i;
                ulong version = region < regions ? VersionOf(region) : 0;
                isAny |= version != 0;
                BinaryPrimitives.WriteUInt64LittleEndian(versions.AsSpan(8 * i), version);
            }

            if (isAny)
            {
                digests.Add(new VersionDigest(page, new Digest(XxHash128.HashToUInt128(versions))));
            }
        }

        return digests;
    }

    private void SendParts<T>(
        int session, Epoch epoch, ClaimList list, List<T> entries, PartOf<T> withPart, ClaimList last)
        where T : struct
    {
        ReadOnlySpan<T> left = System.Runtime.InteropServices.CollectionsMarshal.AsSpan(entries);
        bool isLast = list == last;
        do
        {
            ReadOnlySpan<T> part = left[..Math.Min(left.Length, MessageLimits.MaxClaimEntries)];
            left = left[part.Length..];
            if (part.IsEmpty && !isLast)
            {
                return;
            }

            var message = new ClaimEntries
            {
                Epoch = epoch, List = list, Part = _part++, HasMore = !isLast || !left.IsEmpty,
            };
            _context.Effects.Send(session, withPart(message, part));
        }
        while (!left.IsEmpty);
    }

    private delegate ClaimEntries PartOf<T>(ClaimEntries message, ReadOnlySpan<T> part) where T : struct;
}
