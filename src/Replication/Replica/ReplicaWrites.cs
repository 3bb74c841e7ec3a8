using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Applies stream operations to the image. They are accepted in session order, and each has durable intents
/// before it is issued. Overlapping ones run one after the other, all others concurrently
/// (docs/internals/replication.md, section 4.3 and rules 4, 12, 15, 20).
/// </summary>
internal sealed partial class ReplicaWrites
{
    private readonly ReplicaContext _context;
    private readonly ReplicaProgress _progress;
    private readonly ReplicaIntents _intents;
    private readonly RangeOrder _order;
    private readonly ulong _mask;
    private readonly Queue<ulong> _marking = new();
    private readonly Queue<ulong> _crowded = new();
    private readonly ViewGate _views;
    private readonly PayloadChecksums _checksums = new();
    private ReplicaOperation[] _operations = []; // Empty at rest: a node may have thousands of replicas.
    private int _held;
    private ulong _heldFrom;

    /// <summary>Starts with nothing in flight.</summary>
    /// <param name="intents">Makes intents durable before writes.</param>
    /// <param name="order">Orders image accesses; operations use its first slots.</param>
    public ReplicaWrites(
        ReplicaContext context, ReplicaProgress progress, ReplicaIntents intents, RangeOrder order)
    {
        _context = context;
        _progress = progress;
        _intents = intents;
        _order = order;
        _views = new ViewGate(context);
        _mask = (ulong)context.Options.MaxOperations - 1;
    }

    /// <summary>Operations accepted and not done.</summary>
    public int Count { get; private set; }

    /// <summary>Operations with I/O in flight: on the image, or on the ring after a failure.</summary>
    public int IssuedCount { get; private set; }

    /// <summary>Whether operations wait for room: a flush and clearing are due.</summary>
    public bool IsCrowded => _crowded.Count > 0 || _intents.IsCrowded || _views.IsCrowded;

    /// <summary>Whether accepted operations are held: the epoch's start is not durable yet.</summary>
    public bool Holds { get; private set; }

    /// <summary>The next sequence expected in the session.</summary>
    public ulong Next { get; set; }

    /// <summary>The session that is answered; −1 for none.</summary>
    public int Session { get; set; } = -1;

    /// <summary>Called with the range of every operation that was accepted.</summary>
    public required Action<long, long> OnAccepted { get; init; }

    /// <summary>Called when an operation was applied.</summary>
    public required Action OnApplied { get; init; }

    /// <summary>
    /// Whether an older operation, still in flight on the image, occupies the slot that a new one needs. This
    /// happens if a new start arrives while the replica drains its earlier epoch, or its earlier part in this
    /// one. A start forgets what was applied before it, so this also holds for an operation that is sent
    /// again.
    /// </summary>
    public bool IsOccupied(ulong sequence)
    {
        if (_operations.Length == 0)
        {
            return false;
        }

        ref ReplicaOperation operation = ref _operations[sequence & _mask];
        return operation.Stage != OperationStage.None && (Holds || operation.Sequence != sequence);
    }

    /// <summary>Frees its tables if they are empty.</summary>
    public void Trim()
    {
        if (_operations.Length > 0 && Count + _marking.Count + _crowded.Count == 0)
        {
            _operations = [];
            _marking.TrimExcess();
            _crowded.TrimExcess();
            _checksums.Trim();
        }
    }

    /// <summary>Accepts an operation from the session; its message is already validated.</summary>
    /// <param name="payload">The bytes of a write; this call takes ownership.</param>
    /// <returns>Null, or why the session has to end.</returns>
    public string? Accept(in Write write, in IoBuffer payload)
    {
        if (_operations.Length == 0)
        {
            _operations = new ReplicaOperation[_mask + 1];
            _ = (_marking.EnsureCapacity(_operations.Length), _crowded.EnsureCapacity(_operations.Length));
        }

        ulong sequence = write.Sequence.Value;
        ulong highest = (Holds ? _heldFrom : _progress.Applied) + (ulong)_operations.Length;
        uint crc = _checksums.Compute(write, payload, out uint[]? checksums);
        string? refusal = _context.RefusalOf(write, crc, Next, highest);
        if (refusal is not null)
        {
            Release(write.Operation, payload);
            return refusal;
        }

        Next++;
        if (!Holds && _progress.Has(sequence))
        {
            Release(write.Operation, payload);
            Answer(sequence, _context.IsMissing(write.OffsetBytes, write.LengthBytes)
                ? AnswerStatus.Missing : AnswerStatus.Ok);
            return null;
        }

        ref ReplicaOperation operation = ref _operations[sequence & _mask];
        if (operation.Stage != OperationStage.None)
        {
            Release(write.Operation, payload); // Sent again by a new session; answered when it is done.
            return null;
        }

        operation = new ReplicaOperation
        {
            Stage = OperationStage.Held,
            Operation = write.Operation,
            Flags = write.Flags,
            LengthBytes = write.LengthBytes,
            Sequence = sequence,
            OffsetBytes = write.OffsetBytes,
            Payload = payload,
            Checksums = checksums,
        };
        Count++;
        Stamp(operation);
        OnAccepted(operation.OffsetBytes, operation.LengthBytes);
        _order.Add(
            (int)(sequence & _mask), RangeOrder.PlaceOf(sequence), write.OffsetBytes, write.LengthBytes);
        _views.Want(write.View.Value);
        if (Holds || !_views.TryPass())
        {
            _held++;
        }
        else
        {
            Prepare(ref operation);
        }

        return null;
    }

    /// <summary>Holds operations after a position until <see cref="GoOn"/>.</summary>
    public void Hold(ulong position)
    {
        Holds = true;
        _heldFrom = position;
        _views.Begin();
        Next = position + 1;
    }

    /// <summary>Resumes held operations once the epoch's start is durable.</summary>
    public void GoOn()
    {
        Holds = false;
        foreach (ref ReplicaOperation operation in _operations.AsSpan())
        {
            if (operation.Stage == OperationStage.Held)
            {
                Stamp(operation); // The start has stamped regions with its position.
            }
        }

        OnViewDurable();
    }

    /// <summary>Resumes held operations once a view is durable, unless they need a newer one.</summary>
    public void OnViewDurable()
    {
        if (Holds || !_views.TryPass())
        {
            return;
        }

        for (ulong sequence = _progress.Applied + 1; _held > 0; sequence++)
        {
            ref ReplicaOperation operation = ref _operations[sequence & _mask];
            if (operation.Stage == OperationStage.Held)
            {
                _held--;
                Prepare(ref operation);
            }
        }
    }

    /// <summary>A mark is durable.</summary>
    public void OnMarked(ulong ticket)
    {
        while (_marking.TryPeek(out ulong sequence))
        {
            ref ReplicaOperation operation = ref _operations[sequence & _mask];
            if (operation.Sequence == sequence && operation.Stage == OperationStage.Marking)
            {
                if (operation.Ticket > ticket)
                {
                    return;
                }

                TryIssue(ref operation);
            }

            _ = _marking.Dequeue();
        }
    }

    /// <summary>Retries operations that waited for room in the ring.</summary>
    public void Retry()
    {
        if (_held > 0)
        {
            OnViewDurable();
        }

        for (int count = _crowded.Count; count > 0; count--)
        {
            ulong sequence = _crowded.Peek();
            ref ReplicaOperation operation = ref _operations[sequence & _mask];
            if (operation.Sequence == sequence && operation.Stage == OperationStage.Crowded &&
                !TryPrepare(ref operation))
            {
                return;
            }

            _ = _crowded.Dequeue();
        }
    }

    /// <summary>An operation's image I/O has ended.</summary>
    /// <param name="result">0 or more, or −errno.</param>
    /// <returns>True if it is applied or waits for space; false if its range must become missing.</returns>
    public bool OnImageEnded(int slot, int result)
    {
        ref ReplicaOperation operation = ref _operations[slot];
        if (result is -Errno.ENOSPC or -Errno.EDQUOT)
        {
            WaitForRoom(slot);
            return true;
        }

        if (result < 0 || operation.Operation == Mutation.Write && result != operation.LengthBytes)
        {
            operation.Stage = OperationStage.Breaking;
            operation.Status = AnswerStatus.IoError;
            return false;
        }

        operation.Status = _context.IsMissing(operation.OffsetBytes, operation.LengthBytes)
            ? AnswerStatus.Missing : AnswerStatus.Ok;
        Finish(slot);
        return true;
    }

    /// <summary>The range of the operation in a slot.</summary>
    public (long OffsetBytes, long LengthBytes) RangeOf(int slot) =>
        (_operations[slot].OffsetBytes, _operations[slot].LengthBytes);

    /// <summary>An operation is done: it is applied, or its range is durably missing.</summary>
    public void Finish(int slot)
    {
        ReplicaOperation operation = _operations[slot];
        _operations[slot] = default;
        Count--;
        IssuedCount--;
        _progress.Add(operation);
        _checksums.Return(operation.Checksums);
        Release(operation.Operation, operation.Payload);
        Answer(operation.Sequence, operation.Status);
        _order.Remove(slot);
        OnApplied();
    }

    /// <summary>What an operation waited for is done.</summary>
    public void OnTurn(int slot)
    {
        if (_operations[slot].Stage == OperationStage.Ordered)
        {
            TryIssue(ref _operations[slot]);
        }
    }

    private void Prepare(ref ReplicaOperation operation)
    {
        if (!TryPrepare(ref operation))
        {
            operation.Stage = OperationStage.Crowded;
            _crowded.Enqueue(operation.Sequence);
        }
    }

    // Stamped on acceptance, not on issue. That keeps intents from being cleared, and lets a later version
    // request in the session see that the region is newer.
    private void Stamp(in ReplicaOperation operation)
    {
        int last = ReplicaContext.RegionOf(operation.OffsetBytes + operation.LengthBytes - 1);
        for (int region = ReplicaContext.RegionOf(operation.OffsetBytes); region <= last; region++)
        {
            long start = operation.OffsetBytes - (long)region * StoreFormat.RegionBytes;
            int end = (int)Math.Min(StoreFormat.RegionBytes, start + operation.LengthBytes);
            _context.Changes.Add(
                region, (int)Math.Max(0, start) / BlockSet.BlockBytes,
                StoreFormat.Covering(end, BlockSet.BlockBytes), operation.Sequence, _context.Live);
            ulong version = _context.Live.Version(region);
            if (version < operation.Sequence || version == RegionVersions.Unknown)
            {
                _context.Live.SetVersion(region, operation.Sequence);
            }
        }
    }

    private bool TryPrepare(ref ReplicaOperation operation)
    {
        // The oldest operation ignores the hot limit: later ones cannot become durable, or cold, before it.
        bool isOldest = operation.Sequence == _progress.Applied + 1;
        IntentNeed need = _intents.Mark(operation.OffsetBytes, operation.LengthBytes, isOldest);
        if (need.Step == IntentStep.Full)
        {
            return false;
        }

        if (need.Step == IntentStep.Ready)
        {
            TryIssue(ref operation);
            return true;
        }

        operation.Stage = OperationStage.Marking;
        operation.Ticket = need.Ticket;
        _marking.Enqueue(operation.Sequence);
        return true;
    }

    private void TryIssue(ref ReplicaOperation operation)
    {
        if (TryPause(ref operation))
        {
            return;
        }

        int slot = (int)(operation.Sequence & _mask);
        ulong place = RangeOrder.PlaceOf(operation.Sequence);
        if (_order.TryWait(slot, place, operation.OffsetBytes, operation.LengthBytes))
        {
            operation.Stage = OperationStage.Ordered;
            return;
        }

        operation.Stage = OperationStage.Issued;
        IssuedCount++;
        ulong io = ReplicaContext.Name(ReplicaIo.Operation, (ulong)slot);
        bool keepsSpace = (operation.Flags & MutationFlags.NoUnmap) != MutationFlags.None;
        if (operation.Operation == Mutation.Write)
        {
            _context.Image.Write(io, operation.OffsetBytes, operation.Payload, operation.Checksums);
        }
        else
        {
            _context.Image.Zero(io, operation.OffsetBytes, operation.LengthBytes, keepsSpace);
        }
    }

    private void Answer(ulong sequence, AnswerStatus status) => _context.Effects.Send(Session, new Applied(
        new Epoch(_context.State.EpochStart.Epoch), new Sequence(sequence), status,
        new Sequence(_progress.Applied), new Sequence(_context.Durable)));

    private void Release(Mutation operation, in IoBuffer payload)
    {
        if (operation == Mutation.Write)
        {
            _context.Effects.ReleasePayload(payload);
        }
    }
}
