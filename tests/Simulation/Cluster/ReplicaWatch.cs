using System.Runtime.CompilerServices;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Judge;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <summary>
/// Checks one replica from outside, across restarts: what it reports is durable, nothing changes below a
/// promise or without an intent, and D and whatever leaves M or I is on stable media (invariants S4, S5, S6
/// and the durable half of S7 of docs/internals/replication.md).
/// </summary>
internal sealed class ReplicaWatch(ClusterWorld world, int place)
{
    private const int SlowestPermille = 7;

    private readonly Dictionary<ulong, Writer> _promised = [];
    private readonly Dictionary<ulong, ulong> _durable = [];
    private readonly HashSet<ulong> _started = [];
    private readonly List<(ulong Epoch, Writer Writer, long Until)> _grants = [];
    private readonly Dictionary<ulong, long> _changing = [];
    private readonly long[] _pieces = new long[World.SimulatedLivePage.MaxRegions];
    private ReplicaMachine? _machine;
    private ulong _highestClaim;
    private long _changes;
    private long _changesAtSync;
    private long _synced;
    private ulong _appliedAtSync;
    private ulong _syncedApplied;
    private bool _hasSyncFailed;

    // The state before the latest record of the ring.
    private PromiseEntry _promise;
    private HistoryPoint _durablePoint;
    private ulong _epoch;
    private ulong _intents;
    private ulong _missing;
    private bool _isVoided;

    /// <summary>Joins that made some regions missing, but not all hot ones (rule 27).</summary>
    public int SparingJoins { get; private set; }

    /// <summary>Starts that made it sound although it misses regions (rule 27).</summary>
    public int StartsAfterOutage { get; private set; }

    /// <summary>Whether the start of an epoch ever was durable here.</summary>
    public bool HasStarted(ulong epoch) => _started.Contains(epoch);

    /// <summary>Whether everything up to a sequence of an epoch ever was durable here.</summary>
    public bool HasSynced(ulong epoch, ulong sequence) =>
        _durable.TryGetValue(epoch, out ulong durable) && durable >= sequence;

    /// <summary>The same, or it has started a later epoch.</summary>
    public bool Holds(ulong epoch, ulong sequence) =>
        _epoch > epoch || epoch == 0 || HasSynced(epoch, sequence);

    /// <summary>A process has opened the replica; no I/O of the previous one is in flight.</summary>
    public void Opened(ReplicaMachine machine)
    {
        _machine = machine;
        _changing.Clear();
        _syncedApplied = 0;
        _synced = 0;
        _changes++;
        _hasSyncFailed = false;
        Expect(machine.State.Promise.Epoch >= _promise.Epoch, "a promise was lost", _promise);
        Remember();
    }

    /// <summary>The image is asked to change.</summary>
    public void Changes(ulong io, long offsetBytes, long lengthBytes)
    {
        MetadataState state = _machine!.State;
        int first = (int)(offsetBytes / StoreFormat.GrainBytes);
        int last = (int)((offsetBytes + lengthBytes - 1) / StoreFormat.GrainBytes);
        for (int grain = first; grain <= last; grain++)
        {
            Expect(
                state.Intents.Contains(grain) ||
                state.Missing.Contains(grain / StoreFormat.GrainsPerRegion),
                "a change is issued whose intent is not durable, grain", grain);
        }

        bool isCopy = ReplicaContext.KindOf(io) == ReplicaIo.Copy;
        ulong started = state.EpochStart.Epoch, promised = _machine.Promise.Epoch;

        // A write that waits for its checksums or an overlay may reach the image after a promise, but not
        // after the claim. The leader after an outage takes copies after its start too (rule 36).
        bool isLate = _highestClaim < promised && started < promised;
        Expect(isLate || isCopy || started == promised,
            "something is applied below a promise, or before the epoch's start", (started, promised));
        bool isPiece = ReplicaContext.KindOf(io) == ReplicaIo.Piece;
        _changing[io] = isPiece ? offsetBytes / StoreFormat.RegionBytes : -1;
    }

    /// <summary>The image is asked to sync.</summary>
    public void Syncs()
    {
        _changesAtSync = _changes;
        _appliedAtSync = _machine!.Applied;
    }

    /// <summary>An operation on the image has completed.</summary>
    public void Ended(ulong io, int result)
    {
        if (ReplicaContext.KindOf(io) is ReplicaIo.Sync or ReplicaIo.Start)
        {
            _hasSyncFailed |= result < 0;
            if (!_hasSyncFailed)
            {
                _synced = _changesAtSync;
                _syncedApplied = _appliedAtSync;
            }
        }
        else if (_changing.TryGetValue(io, out long region))
        {
            // A piece is written in parts, which all have the same id.
            _changes++;
            if (region >= 0)
            {
                _pieces[region] = _changes;
            }
            else
            {
                _ = _changing.Remove(io);
            }
        }
    }

    /// <summary>A message is about to be sent.</summary>
    /// <typeparam name="T">Type of the message.</typeparam>
    public void Sends<T>(in T message) where T : struct, allows ref struct
    {
        if (typeof(T) == typeof(Claim))
        {
            ref readonly Claim claim = ref Unsafe.As<T, Claim>(ref Unsafe.AsRef(in message));
            if (claim.Answer == ClaimAnswer.Granted)
            {
                Claims(claim.Epoch.Value, claim.PromisedWriter);
            }
        }
        else if (typeof(T) == typeof(EpochStarted))
        {
            ref readonly EpochStarted started = ref Unsafe.As<T, EpochStarted>(ref Unsafe.AsRef(in message));
            Expect(
                started.Status != AnswerStatus.Ok || HasStarted(started.Epoch.Value) ||
                _machine!.State.EpochStart.Epoch == started.Epoch.Value,
                "a start is answered that is not durable", started.Epoch);
        }
        else if (typeof(T) == typeof(Synced))
        {
            ulong through = Unsafe.As<T, Synced>(ref Unsafe.AsRef(in message)).Through.Value;
            Expect(through <= Math.Max(_syncedApplied, _machine!.Durable),
                "a sync is answered for more than was synced", (through, _syncedApplied));
        }
        else if (typeof(T) == typeof(Grant))
        {
            ref readonly Grant grant = ref Unsafe.As<T, Grant>(ref Unsafe.AsRef(in message));
            if (grant.GrantedMs > 0)
            {
                // A writer's clock may be slower than the world's by as much as a world allows.
                long lease = grant.GrantedMs * World.LatencyModel.Millisecond;
                long until = world.Clock.Now + lease + lease / 1000 * SlowestPermille;
                Writer writer = _machine!.Promise.Writer;
                ulong epoch = grant.Epoch.Value;
                _ = _grants.RemoveAll(one => one.Writer == writer);
                _grants.Add((epoch, writer, until));
            }
        }
    }

    /// <summary>The writer releases its lease.</summary>
    public void Released() => _grants.Clear();

    /// <summary>A record of the ring has become durable, and what follows from that was done.</summary>
    public void Recorded()
    {
        MetadataState state = _machine!.State;
        bool isStart = state.EpochStart.Epoch != _epoch;
        Expect(state.Promise.Epoch >= _promise.Epoch, "a promise is replaced by a lower one", state.Promise);
        Expect(state.Promise.Epoch != _promise.Epoch || state.Promise.Writer == _promise.Writer ||
            _promise.Epoch == 0, "an epoch is promised to two writers", state.Promise);
        if (isStart)
        {
            Expect(_synced == _changes, "an epoch starts on an image that is not synced", state.EpochStart);
        }
        else if (state.Durable != _durablePoint)
        {
            Expect(state.Durable.Sequence <= _syncedApplied && !_hasSyncFailed,
                "D is higher than what was synced", (state.Durable, _syncedApplied, _hasSyncFailed));
        }

        ulong intents = _intents, missing = _missing;
        bool wasVoided = _isVoided;
        Remember();
        if ((_missing & ~missing) != 0 && state.Condition == ReplicaCondition.Sound)
        {
            SparingJoins += (intents & _intents & ~_missing) != 0 ? 1 : 0;
            StartsAfterOutage += wasVoided ? 1 : 0;
        }

        for (int region = 0; region < state.Versions.Regions; region++)
        {
            ulong bit = 1ul << region;
            bool isSkipped = !isStart && (missing & ~_missing & ~_intents & bit) != 0;
            world.HolesSkipped += isSkipped ? 1 : 0;
            if (isSkipped || (intents & bit) != 0 && (_intents & bit) == 0)
            {
                LeavesIntents(region, state);
            }

            Expect(isStart || (missing & bit) == 0 || (_missing & bit) != 0 || _pieces[region] <= _synced,
                "a region is whole whose copy is not synced", region);
        }
    }

    private void LeavesIntents(int region, MetadataState state)
    {
        ulong epoch = state.History.Last.Epoch, version = state.Versions[region];
        if (version == 0)
        {
            return; // Marked ahead, and never touched.
        }

        Expect(HasSynced(epoch, version), "intents are cleared of what is not durable", (region, version));
        Expect(world.Watch.IsSynced(epoch, version),
            "intents are cleared of what is not durable on W", (region, version));
    }

    private void Claims(ulong epoch, Writer writer)
    {
        PromiseEntry durable = _machine!.State.Promise;
        Expect(durable.Epoch == epoch && durable.Writer == writer,
            "a promise is answered that is not durable", (epoch, durable));
        Expect(epoch >= _highestClaim, "a lower epoch is promised", (epoch, _highestClaim));
        Expect(!_promised.TryGetValue(epoch, out Writer other) || other == writer,
            "an epoch is promised to two writers", epoch);
        Expect(_changing.Values.All(region => region >= 0), "a claim is told while the image changes", epoch);
        foreach ((ulong granted, Writer holder, long until) in _grants)
        {
            // If a later epoch has started, enough other replicas have waited for their grants to expire.
            bool isOver = granted < _epoch || world.Clock.Now >= until || world.IsDead(holder);
            Expect(holder == writer || isOver,
                "a claim is told while a grant of another epoch runs", (epoch, granted));
        }

        _ = _grants.RemoveAll(one => one.Writer != writer);
        _promised[epoch] = writer;
        _highestClaim = epoch;
    }

    private void Remember()
    {
        MetadataState state = _machine!.State;
        _promise = state.Promise;
        _durablePoint = state.Durable;
        _epoch = state.EpochStart.Epoch;
        _ = _started.Add(_epoch);
        _ = _durable.TryGetValue(_durablePoint.Epoch, out ulong known);
        _durable[_durablePoint.Epoch] = Math.Max(known, _durablePoint.Sequence);
        _isVoided = state.Condition.HasFlag(ReplicaCondition.Voided);
        _intents = 0;
        _missing = 0;
        for (int region = 0; region < state.Versions.Regions; region++)
        {
            int first = region * StoreFormat.GrainsPerRegion;
            bool isHot = state.Intents.NextIn(first) < first + StoreFormat.GrainsPerRegion;
            _intents |= isHot ? 1ul << region : 0;
            _missing |= state.Missing.Contains(region) ? 1ul << region : 0;
        }
    }

    private void Expect<T>(bool isTrue, string what, T detail)
    {
        if (!isTrue)
        {
            throw new HistoryException($"replica {place}: {what} {detail}");
        }
    }
}
