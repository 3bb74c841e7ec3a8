using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>
/// Mutating operations of the host: sequencing, the replicas' answers, the quorum, back-pressure
/// (docs/internals/replication.md, section 4 and rules 15 to 20).
/// </summary>
internal sealed partial class VolumeWrites
{
    private readonly VolumeOptions _options;
    private readonly HostRequests _requests;
    private readonly ReplicaTable _replicas;
    private readonly IVolumeEffects _effects;
    private readonly RangeIndex _open;
    private readonly RangeIndex _reading;
    private readonly Queue<ulong> _held;
    private readonly Queue<ulong> _copied;
    private readonly VolumeFlushes _flushes;
    private readonly ReplicaLag[] _lags = new ReplicaLag[ReplicaMask.Places];
    private readonly VolumeClock _clock;
    private ulong _lastForLocal;
    private ReplicaMask _kept;

    /// <summary>Nothing written yet.</summary>
    /// <param name="firstSequence">First sequence of the epoch.</param>
    /// <param name="reading">Ranges that are being read: no operation on one begins.</param>
    public VolumeWrites(
        VolumeOptions options, HostRequests requests, ReplicaTable replicas, ulong firstSequence,
        VolumeFlushes flushes, RangeIndex reading, VolumeClock clock, VolumeAlarm alarm,
        IVolumeEffects effects)
    {
        _options = options;
        _requests = requests;
        _replicas = replicas;
        _effects = effects;
        _clock = clock;
        _reading = reading;
        Window = new WriteWindow(firstSequence, options.WindowOperations, options.WindowBytes);
        Growth = new WindowGrowth(options, Window, replicas, clock, alarm, effects);
        Flow = new FlowControl(options, Window, replicas, clock, effects);
        _open = new RangeIndex(options.WindowOperations);
        _held = new Queue<ulong>(options.MaxRequests);
        _copied = new Queue<ulong>(options.MaxRequests);
        _flushes = flushes;
        Acknowledged = firstSequence - 1;
    }

    /// <summary>The operations that some replica may still need.</summary>
    public WriteWindow Window { get; }

    /// <summary>Decides how far the window may exceed its limits.</summary>
    public WindowGrowth Growth { get; }

    /// <summary>Decides which operations wait at the writer.</summary>
    public FlowControl Flow { get; }

    /// <summary>Highest acknowledged sequence.</summary>
    public ulong Acknowledged { get; private set; }

    /// <summary>
    /// Whether the local replica was absent while operations were acknowledged, and has not answered all of
    /// them yet. Its image then still has older data.
    /// </summary>
    public bool IsLocalBehind => Local >= 0 && _lags[Local].Operations > 0;

    /// <summary>No operation gets a sequence before this time.</summary>
    public long HeldUntil { get; set; } = long.MinValue;

    /// <inheritdoc cref="VolumeMachine.ExpectsExclusion"/>
    public bool ExpectsExclusion { get; set; }

    /// <summary>Whether too few replicas are there, and no exclusion is about to mend that.</summary>
    public bool IsQuorumLost => !_replicas.CanServe && !ExpectsExclusion;

    /// <summary>Called with the first read that waited for an operation which has its quorum now.</summary>
    public required Action<ulong> OnAcknowledged { get; init; }

    /// <summary>Decides which replicas get their writes in batches.</summary>
    public required WriteBatching Batching { get; init; }

    /// <summary>Starts a write, discard or write-zeroes.</summary>
    /// <param name="id">The request.</param>
    public void Start(ulong id)
    {
        if (_options.OnQuorumLoss == QuorumLoss.Error && (IsQuorumLost || !HasRoom))
        {
            _ = _requests.TryFind(id, out int slot);
            _requests.Answer(slot, HasRoom ? BlockStatus.IoError : BlockStatus.NoSpace);
            return;
        }

        _held.Enqueue(id);
        Pump();
    }

    /// <summary>Sequences an internal operation, if that is possible now.</summary>
    public bool TryAppend(in WindowOperation operation)
    {
        DropDone();
        return _held.Count == 0 && TrySequence(operation);
    }

    /// <summary>Whether an operation on a range is without its quorum.</summary>
    public bool IsOpenIn(long offsetBytes, long lengthBytes) =>
        _open.TryFindOverlap(offsetBytes, lengthBytes, ulong.MaxValue, out _);

    /// <summary>Lets a read wait for the latest operation on its range without its quorum, if any.</summary>
    /// <param name="id">The request.</param>
    public bool TryWaitForQuorum(ulong id, ref HostRequest request)
    {
        BlockRequest read = request.Request;
        if (!_open.TryFindOverlap(read.OffsetBytes, read.LengthBytes, ulong.MaxValue, out int slot))
        {
            return false;
        }

        ref WindowOperation operation = ref Window.At(slot);
        request.WaitsFor = operation.Sequence;
        request.NextWaiter = operation.FirstWaiter;
        operation.FirstWaiter = id;
        return true;
    }

    /// <summary>A replica has answered an operation.</summary>
    /// <param name="replica">Its place, in the stream.</param>
    /// <param name="isApplied">It has applied it and its copy of the range is current.</param>
    public void Answer(int replica, ulong sequence, bool isApplied)
    {
        if (!Window.Has(sequence) || Window[sequence].AnsweredBy.Has(replica))
        {
            return;
        }

        ref WindowOperation operation = ref Window[sequence];
        operation.AnsweredBy = operation.AnsweredBy.With(replica);
        _lags[replica].AnsweredAt = _clock.Now;
        Flow.OnAnswered(replica);
        if (isApplied)
        {
            operation.AppliedBy = operation.AppliedBy.With(replica);
        }

        if (operation.IsAcknowledged)
        {
            _lags[replica].Remove(operation.PayloadBytes);
        }
        else
        {
            TryAcknowledge(ref operation);
        }

        Pump();
    }

    /// <summary>Acknowledges all operations that now have their quorum.</summary>
    public void AcknowledgeAll()
    {
        for (ulong sequence = Window.Base; sequence < Window.Next; sequence++)
        {
            ref WindowOperation operation = ref Window[sequence];
            if (!operation.IsAcknowledged)
            {
                TryAcknowledge(ref operation);
            }
        }
    }

    /// <summary>Makes room in the window, and sequences held requests.</summary>
    public void Pump()
    {
        DropDone();
        while (_held.TryPeek(out ulong id))
        {
            if (_requests.TryFind(id, out int slot) && !TryWaitForCopy(id, slot) && !TrySequence(id, slot))
            {
                return;
            }

            _ = _held.Dequeue();
        }
    }

    // Oldest first, so that the window stays contiguous.
    private void DropDone()
    {
        while (Window.Count > 0 && IsDone(Window[Window.Base]))
        {
            ref WindowOperation oldest = ref Window[Window.Base];
            if (oldest.Operation == BlockOperation.Write)
            {
                _requests.ReleasePayload(oldest.Payload);
            }

            int memoryBytes = oldest.MemoryBytes;
            Window.DropOldest();
            Growth.OnDropped(memoryBytes);
        }
    }

    private bool IsDone(in WindowOperation operation) =>
        operation.IsAcknowledged && operation.AnsweredBy.HasAll(_replicas.InStream | _kept);

    private bool TrySequence(ulong id, int slot)
    {
        ref HostRequest request = ref _requests[slot];
        if (!TrySequence(new WindowOperation
        {
            Operation = request.Request.Operation,
            Flags = request.Request.Flags,
            OffsetBytes = request.Request.OffsetBytes,
            LengthBytes = request.Request.LengthBytes,
            Crc = request.Crc,
            Payload = request.Request.Buffer,
            Request = id,
        }))
        {
            return false;
        }

        request.Sequence = Window.Next - 1;
        request.OwnsPayload = false;
        return true;
    }

    private bool TrySequence(in WindowOperation wanted)
    {
        if (_clock.Now < HeldUntil)
        {
            return false;
        }

        bool isRead = _reading.TryFindOverlap(wanted.OffsetBytes, wanted.LengthBytes, ulong.MaxValue, out _);
        if (isRead || !HasQuorumFor(wanted))
        {
            return false;
        }

        Flow.IsWindowFull = !Growth.TryFit(wanted) && !TryRelieve(wanted);
        if (Flow.IsWindowFull)
        {
            return false;
        }

        ref WindowOperation operation = ref Window.Append(wanted);
        operation.SequencedAt = _clock.Now;
        _lastForLocal = IsLocalWaitedFor ? operation.Sequence : _lastForLocal;
        _replicas.Touched.Add(operation.OffsetBytes, operation.LengthBytes, operation.Sequence);
        _open.Add(Window.SlotOf(operation.Sequence), operation.Sequence, operation.OffsetBytes,
            operation.LengthBytes);
        bool isCommit = MustBeDurable(operation) ||
            (operation.Flags & BlockRequestFlags.FlushFollows) != BlockRequestFlags.None;
        Batching.OnSequenced(operation, isCommit);
        foreach (int place in _replicas.InStream)
        {
            Flow.Send(place, operation, HasPaused(place));
        }

        if (isCommit)
        {
            _flushes.Anticipate(operation.Sequence);
        }

        return true;
    }

    // An absent replica never slows the host. One that alone holds more than half of the window may do so
    // only while it keeps pace. In both cases a quorum has what the replica lacks.
    private bool TryRelieve(in WindowOperation wanted)
    {
        _kept = default;
        DropDone();
        if (Growth.TryFit(wanted))
        {
            return HasQuorumFor(wanted);
        }

        if (Growth.IsGrown && !Window.CanOpen(wanted.PayloadBytes))
        {
            return false; // The host waits for its quorum, not for the backlog.
        }

        foreach (int place in Growth.IsGrown ? Growth.Spare : _replicas.InStream)
        {
            ref ReplicaLag lag = ref _lags[place];
            bool isSlow = lag.Bytes > Window.MaxBytes / 2 || lag.Operations > Window.MaxOperations / 2;
            if (isSlow && (Growth.IsInVain || !lag.KeepsPace(Window, _options.SilenceLimit, _clock.Now)) &&
                !Growth.TryGrow(wanted))
            {
                LeaveBehind(place);
            }
        }

        DropDone();
        return HasQuorumFor(wanted) && Growth.TryFit(wanted);
    }

    private int Local => _replicas.Local;

    private bool IsLocalWaitedFor => _replicas.Votes(Local) && _replicas.InStream.Has(Local);

    private bool MustBeDurable(in WindowOperation operation) => _options.AcknowledgesDurable ||
        (operation.Flags & BlockRequestFlags.ForceUnitAccess) != BlockRequestFlags.None;

    private void TryAcknowledge(ref WindowOperation operation)
    {
        // Reads go straight to the local image as long as it has answered everything.
        bool isLocalDone = !IsLocalWaitedFor || LacksRoom(Local) || operation.AnsweredBy.Has(Local);
        if (!isLocalDone || !_replicas.Configuration.HasWriteQuorum(operation.AppliedBy))
        {
            return;
        }

        operation.IsAcknowledged = true;
        Batching.OnAcknowledged(operation, _clock.Now);
        Acknowledged = Math.Max(Acknowledged, operation.Sequence);
        _open.Remove(Window.SlotOf(operation.Sequence));
        foreach (int place in _replicas.InStream.Outside(operation.AnsweredBy))
        {
            _lags[place].Add(operation.PayloadBytes);
        }

        ulong request = operation.Request;
        ulong waiter = operation.FirstWaiter;
        operation.Request = 0;
        operation.FirstWaiter = 0;
        if (_requests.TryFind(request, out int slot))
        {
            // Rule 25: nothing would show a new process that the local replica left without this write.
            bool isDurable = MustBeDurable(operation) ||
                (operation.Sequence <= _lastForLocal && !IsLocalWaitedFor &&
                    !operation.AnsweredBy.Has(Local));
            if (isDurable)
            {
                _flushes.Start(request, Acknowledged);
            }
            else
            {
                _requests.Answer(slot, BlockStatus.Ok);
            }
        }

        if (waiter != 0)
        {
            OnAcknowledged(waiter);
        }
    }
}
