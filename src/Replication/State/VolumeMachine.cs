using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>
/// The primary of a volume in one epoch: gives every mutating operation a sequence, sends it to the replicas,
/// answers the host when a write quorum has applied it, and serves reads that can never be un-read. A pure
/// state machine with no thread, clock, socket or file. Events carry the time, in ticks of a clock that runs
/// while the host sleeps. Used on one thread; no allocation per request. A completion callback may submit
/// more requests at once, but effects complete asynchronously. Source: docs/internals/replication.md,
/// sections 4, 5 and 8.
/// </summary>
public sealed partial class VolumeMachine
{
    private readonly VolumeOptions _options;
    private readonly IVolumeEffects _effects;
    private readonly HostRequests _requests;
    private readonly ReplicaTable _replicas;
    private readonly VolumeFlushes _flushes;
    private readonly VolumeWrites _writes;
    private readonly VolumeReads _reads;
    private readonly VolumeClock _clock = new();
    private readonly HeartbeatPace _heartbeats;
    private long _nextIdleFlush = long.MinValue;

    /// <summary>Starts to serve; the epoch's start record is durable on a write quorum.</summary>
    /// <param name="firstSequence">First sequence of this epoch, above 0.</param>
    /// <param name="local">Place of the local replica; −1 without one.</param>
    public VolumeMachine(
        VolumeOptions options, VolumeConfiguration configuration, ulong firstSequence, int local,
        IVolumeEffects effects)
    {
        _options = options;
        _effects = effects;
        _heartbeats = new HeartbeatPace(options.HeartbeatInterval);
        _requests = new HostRequests(options.MaxRequests, effects);
        _replicas = new ReplicaTable(configuration, local);
        var reading = new RangeIndex(options.MaxRequests);
        var alarm = new VolumeAlarm(effects);
        _flushes = new VolumeFlushes(options, firstSequence, _requests, _replicas, _clock, alarm, effects);
        _writes = new VolumeWrites(
            options, _requests, _replicas, firstSequence, _flushes, reading, _clock, alarm, effects)
        {
            OnAcknowledged = first => _reads!.WakeChain(first, _clock.Now),
            Batching = new WriteBatching(options, _replicas, alarm, effects),
        };
        _reads = new VolumeReads(_requests, _writes, _replicas, options.MaxRequests, reading, effects);
    }

    /// <summary>
    /// Notes a led start, with one complete replica and lagging followers. A region may be read only after W
    /// replicas have it.
    /// </summary>
    /// <param name="touched">Regions in which the leader may hold data that is not durable on W.</param>
    internal void BeginLed(int regions, IEnumerable<int> touched)
    {
        _replicas.BeginUnsettled(regions);
        foreach (int region in touched)
        {
            _replicas.Touched.Add((long)region * Store.StoreFormat.RegionBytes, 1, Acknowledged);
        }
    }

    /// <summary>The volume's lifecycle stage.</summary>
    public VolumeStage Stage { get; private set; }

    /// <summary>Highest acknowledged sequence.</summary>
    public ulong Acknowledged => _writes.Acknowledged;

    /// <summary>What is known of the replicas.</summary>
    public ReplicaTable Replicas => _replicas;

    /// <summary>The operations that some replica may still need.</summary>
    public WriteWindow Window => _writes.Window;

    /// <summary>Whether a replica has operations waiting because its disk is full.</summary>
    /// <param name="replica">Its place.</param>
    public bool LacksRoom(int replica) => _writes.LacksRoom(replica);

    /// <summary>Number of pending host requests.</summary>
    public int RequestCount => _requests.Count;

    /// <summary>Takes a request of the host. A write's payload is ours until it is released.</summary>
    /// <param name="crc">CRC32C of a write's payload.</param>
    /// <param name="completion">The completion callback; called exactly once.</param>
    public void Submit(in BlockRequest request, uint crc, IBlockCompletion completion, long now)
    {
        _clock.Now = now;
        long deadline = _options.RequestLimit == 0 ? long.MaxValue : now + _options.RequestLimit;
        ulong id = _requests.Add(request, crc, completion, deadline);
        if (Stage != VolumeStage.Serving)
        {
            Refuse(id);
        }
        else if (request.Operation == BlockOperation.Read)
        {
            _reads.Continue(id, now);
        }
        else if (request.Operation == BlockOperation.Flush)
        {
            _writes.Batching.EndRun();
            _flushes.StartFlush(id, Acknowledged);
            _writes.CopyWhatIsTouched();
        }
        else
        {
            _writes.Start(id);
        }

        _requests.Deliver();
    }

    /// <summary>
    /// Rewrites data that some replicas have lost, as an operation without a host request. Succeeds only if
    /// it can be sequenced at once, so that no host write comes in between.
    /// </summary>
    /// <param name="operation">Write or write-zeroes.</param>
    /// <param name="crc">CRC32C of a write's payload.</param>
    /// <param name="payload">The bytes of a write; ours if this succeeds.</param>
    public bool TryRepair(
        BlockOperation operation, long offsetBytes, int lengthBytes, uint crc, in IoBuffer payload, long now)
    {
        _clock.Now = now;
        return Stage == VolumeStage.Serving && _writes.TryAppend(new WindowOperation
        {
            Operation = operation, OffsetBytes = offsetBytes, LengthBytes = lengthBytes, Crc = crc,
            Payload = payload,
        });
    }

    /// <summary>A replica has answered an operation.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="durable">Its D.</param>
    public void OnApplied(
        int replica, ulong sequence, ApplyStatus status, ulong applied, ulong durable, long now)
    {
        _clock.Now = now;
        if (!_replicas.InStream.Has(replica))
        {
            return; // It left meanwhile.
        }

        if (status == ApplyStatus.Failed)
        {
            _effects.LeaveStream(replica, LeaveReason.Failed);
            _writes.Leave(replica, LinkStage.Behind);
        }
        else
        {
            Report(replica, applied, durable);
            if (status == ApplyStatus.OutOfRoom)
            {
                _writes.OnOutOfRoom(replica, sequence);
            }
            else
            {
                _writes.Answer(
                    replica, sequence, status == ApplyStatus.Applied && !_replicas.Doubted.Has(replica));
            }
        }

        Settle();
    }

    /// <summary>A replica has granted a lease.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="sentAt">When it was asked, by the machine's clock.</param>
    /// <param name="granted">For how long, in ticks; the margin for drifting clocks is taken off.</param>
    public void OnGrant(int replica, long sentAt, long granted, long now)
    {
        _clock.Now = now;
        if (Stage is VolumeStage.Serving or VolumeStage.Releasing)
        {
            _replicas.Grant(replica, sentAt + granted);
            _reads.Wake(now);
        }

        Settle();
    }

    /// <summary>A read has ended: of the local image, from a peer, or because the peer went away.</summary>
    /// <param name="read">The ID that it was started with.</param>
    /// <param name="source">The replica that was read.</param>
    /// <param name="status">The result; Ok if the whole buffer is filled.</param>
    public void OnReadEnded(ulong read, int source, BlockStatus status, long now)
    {
        _clock.Now = now;
        _reads.OnEnded(read, source, status, Stage == VolumeStage.Fenced, now);
        _writes.Pump(); // A write on its range may have waited for it.
        Settle();
    }

    /// <summary>Switches to a configuration that is durable on W of the old and of the new voters.</summary>
    public void Reconfigure(VolumeConfiguration configuration, long now)
    {
        _clock.Now = now;
        _replicas.Reconfigure(configuration);
        _writes.KeepNothing();
        _flushes.Ask(Acknowledged);
        _writes.AcknowledgeAll();
        _writes.Pump();
        Settle();
    }

    /// <summary>A replica has promised another writer: nothing is served any more.</summary>
    public void OnFenced(long now)
    {
        _clock.Now = now;
        if (Stage is VolumeStage.Serving or VolumeStage.Releasing or VolumeStage.GivenUp)
        {
            Stage = VolumeStage.Fenced;
            _replicas.EndLease();
            AnswerAll(long.MaxValue, BlockStatus.Gone);
            _effects.Ended(Stage);
        }

        _requests.Deliver();
    }

    /// <summary>Refuses new requests, finishes pending ones and flushes, for a planned switchover.</summary>
    public void Release(long now)
    {
        _clock.Now = now;
        if (Stage == VolumeStage.Serving)
        {
            Stage = VolumeStage.Releasing;
            _writes.KeepNothing();
        }

        Settle();
    }

    /// <summary>Handles timers: heartbeats, overdue requests, the flush of an idle volume.</summary>
    public void OnTick(long now)
    {
        _clock.Now = now;
        _writes.EndStalledBacklogs();
        if (Stage is VolumeStage.Fenced or VolumeStage.Released or VolumeStage.GivenUp)
        {
            return;
        }

        if (_heartbeats.TryBeat(hasLease: now < _replicas.LeaseUntil, now))
        {
            foreach (int place in _replicas.Connected)
            {
                SendHeartbeat(place, now);
            }
        }

        if (now >= _nextIdleFlush)
        {
            _nextIdleFlush = now + _options.IdleFlushInterval;
            FlushIfNeeded();
        }

        AnswerAll(now, BlockStatus.TimedOut);
        if (_options.OnQuorumLoss == QuorumLoss.Error && _writes.IsQuorumLost)
        {
            FailWhatWaits();
        }

        _writes.LeaveHungLocal();
        _reads.LeaveStalledSources(now, _options.SourceLimit, _options.LocalLimit);
        _writes.CopyWhatIsWaitedFor();
        _writes.Pump(); // A replica that blocks the window may have reached the silence limit.
        Settle();
    }

    // A read whose buffer is being filled is answered when that has ended.
    private void AnswerAll(long deadline, BlockStatus status)
    {
        for (int slot = 0; slot < _requests.UsedCount && _requests.Count > 0; slot++)
        {
            ulong id = _requests.IdAt(slot);
            if (id == 0 || _requests[slot].Deadline > deadline)
            {
                continue;
            }

            if (_requests[slot].IsReading)
            {
                _requests[slot].IsOverdue = true;
                continue;
            }

            Answer(id, slot, status);
        }
    }

    // Requests that were pending when the quorum was lost fail like later ones. Reads fail only if they wait
    // for such a write, because their result is not yet known.
    private void FailWhatWaits()
    {
        for (int slot = 0; slot < _requests.UsedCount; slot++)
        {
            ulong id = _requests.IdAt(slot);
            if (id != 0 && (_requests[slot].WaitsFor != 0 ||
                _requests[slot].Request.Operation != BlockOperation.Read))
            {
                Answer(id, slot, BlockStatus.IoError);
            }
        }
    }

    private void Answer(ulong id, int slot, BlockStatus status)
    {
        if (_requests[slot].WaitsFor != 0)
        {
            _reads.StopWaiting(id, slot);
        }

        _requests.Answer(slot, status);
    }

    // Runs at the end of every event: completes a release if possible, and delivers callbacks.
    private void Settle()
    {
        _flushes.Step();
        _writes.Batching.Step(_clock.Now);
        if (Stage == VolumeStage.Releasing)
        {
            _writes.LeaveWhoLacksRoom();
        }

        if (Stage == VolumeStage.Releasing && _requests.Count == 0 && Window.Count == 0)
        {
            FlushIfNeeded();
            if (_replicas.Committed >= Acknowledged)
            {
                Stage = VolumeStage.Released;
                _replicas.EndLease();
                _effects.Ended(Stage);
            }
        }

        _requests.Deliver();
    }
}
