using System.Numerics;
using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>A mutating operation from its sequencing until every replica in the stream has it.</summary>
public struct WindowOperation
{
    /// <summary>Its sequence number.</summary>
    public ulong Sequence;

    /// <summary>Write, discard or write-zeroes.</summary>
    public BlockOperation Operation;

    /// <summary>The request's flags.</summary>
    public BlockRequestFlags Flags;

    /// <summary>When it was sequenced, in ticks of the primary's clock.</summary>
    public long SequencedAt;

    /// <summary>Bytes of payload of all earlier operations of the epoch.</summary>
    public long BytesBefore;

    /// <summary>Start in bytes.</summary>
    public long OffsetBytes;

    /// <summary>Length in bytes.</summary>
    public long LengthBytes;

    /// <summary>CRC32C of the payload; 0 without.</summary>
    public uint Crc;

    /// <summary>The private copy of a write's bytes.</summary>
    public IoBuffer Payload;

    /// <summary>The host's request, until it is answered; then 0.</summary>
    public ulong Request;

    /// <summary>The first read that waits for the acknowledgement; 0 for none.</summary>
    public ulong FirstWaiter;

    /// <summary>Replicas that have applied it and count.</summary>
    public ReplicaMask AppliedBy;

    /// <summary>Replicas that have answered, also those whose copy of the range is stale.</summary>
    public ReplicaMask AnsweredBy;

    /// <summary>A write quorum has applied it: from now on every recovery finds it.</summary>
    public bool IsAcknowledged;

    /// <summary>Bytes that it occupies in the window.</summary>
    public readonly int PayloadBytes => Operation == BlockOperation.Write ? (int)LengthBytes : 0;

    /// <summary>The length of its block. One without payload counts too, which bounds their number.</summary>
    public readonly int MemoryBytes =>
        (int)BitOperations.RoundUpToPowerOf2((uint)Math.Max(PayloadBytes, PayloadPool.MinBlockBytes));
}

/// <summary>
/// The operations of a volume that some replica in the stream may still need, in sequence order. Its limits
/// in number and in payload bytes always hold from the first operation without a quorum on; older ones exceed
/// them only by <see cref="WindowGrowth"/>. Used on one thread.
/// </summary>
public sealed class WriteWindow
{
    // Most volumes never need more, and all slots would take 0.2 MiB.
    private const int FirstSlots = 256;

    private WindowOperation[] _operations = [];
    private ulong _mask;
    private long _appendedBytes;

    /// <summary>Creates an empty window.</summary>
    /// <param name="firstSequence">Sequence of the first operation, above 0.</param>
    /// <param name="maxOperations">A power of two.</param>
    /// <param name="maxBytes">Most bytes of payload.</param>
    public WriteWindow(ulong firstSequence, int maxOperations, long maxBytes)
    {
        if (!BitOperations.IsPow2(maxOperations))
        {
            throw new ArgumentException("not a power of two", nameof(maxOperations));
        }

        Base = Next = firstSequence;
        MaxOperations = maxOperations;
        MaxBytes = maxBytes;
    }

    /// <summary>Lowest sequence kept; equal to <see cref="Next"/> when empty.</summary>
    public ulong Base { get; private set; }

    /// <summary>Sequence of the next operation.</summary>
    public ulong Next { get; private set; }

    /// <summary>Bytes of payload kept.</summary>
    public long Bytes { get; private set; }

    /// <summary>The sum of <see cref="WindowOperation.MemoryBytes"/>.</summary>
    public long MemoryBytes { get; private set; }

    /// <summary>Most bytes of payload.</summary>
    public long MaxBytes { get; }

    /// <summary>Most operations.</summary>
    public int MaxOperations { get; }

    /// <summary>The first operation without a quorum; <see cref="Next"/> if there is none.</summary>
    public ulong FirstOpen
    {
        get
        {
            field = Math.Max(field, Base);
            while (field < Next && this[field].IsAcknowledged)
            {
                field++;
            }

            return field;
        }
    }

    /// <summary>Operations kept.</summary>
    public int Count => (int)(Next - Base);

    /// <summary>A number below <see cref="MaxOperations"/> that no other open operation has.</summary>
    public int SlotOf(ulong sequence) => (int)sequence & (MaxOperations - 1);

    /// <summary>Whether a sequence is kept.</summary>
    /// <param name="sequence">Any sequence.</param>
    public bool Has(ulong sequence) => sequence - Base < Next - Base;

    /// <summary>An operation; the reference is valid until the next one is appended.</summary>
    /// <param name="sequence">A sequence in the window.</param>
    public ref WindowOperation this[ulong sequence] => ref _operations[(int)(sequence & _mask)];

    /// <summary>The open operation in a slot.</summary>
    /// <param name="slot">From <see cref="SlotOf"/>.</param>
    public ref WindowOperation At(int slot) => ref this[Next - 1 - (ulong)SlotOf(Next - 1 - (ulong)slot)];

    /// <summary>Whether another operation fits. One always fits an empty window.</summary>
    public bool HasRoom(int payloadBytes) =>
        Count < MaxOperations && (Bytes + payloadBytes <= MaxBytes || Bytes == 0);

    /// <summary>Whether another operation fits together with those from the first open one on.</summary>
    public bool CanOpen(int payloadBytes) => Fits(FirstOpen, Next, payloadBytes);

    /// <summary>Whether a run of kept operations is within the limits.</summary>
    public bool Fits(ulong first, ulong last) => Fits(first, last, this[last].PayloadBytes);

    /// <summary>Gives the next sequence to an operation.</summary>
    /// <param name="operation">The operation; its sequence is set here.</param>
    /// <returns>The operation in its slot.</returns>
    public ref WindowOperation Append(in WindowOperation operation)
    {
        if (!HasRoom(operation.PayloadBytes) && !CanOpen(operation.PayloadBytes))
        {
            throw new InvalidOperationException("the write window is full");
        }

        if (Count == _operations.Length)
        {
            Resize(Math.Max(2 * Count, Math.Min(FirstSlots, MaxOperations)));
        }

        ref WindowOperation place = ref _operations[(int)(Next & _mask)];
        place = operation;
        place.Sequence = Next++;
        place.BytesBefore = _appendedBytes;
        _appendedBytes += operation.PayloadBytes;
        Bytes += operation.PayloadBytes;
        MemoryBytes += operation.MemoryBytes;
        return ref place;
    }

    /// <summary>Forgets the oldest operation.</summary>
    public void DropOldest()
    {
        if (Count == 0)
        {
            throw new InvalidOperationException("the write window is empty");
        }

        ref WindowOperation place = ref _operations[(int)(Base & _mask)];
        Bytes -= place.PayloadBytes;
        MemoryBytes -= place.MemoryBytes;
        place = default;
        Base++;
    }

    /// <summary>Frees the slots that a backlog has added, unless it still needs them.</summary>
    public void Trim()
    {
        if (_operations.Length > MaxOperations && Count <= MaxOperations)
        {
            Resize(MaxOperations);
        }
    }

    private bool Fits(ulong first, ulong last, int lastBytes)
    {
        long bytes = BytesBefore(last) - BytesBefore(first);
        return last - first < (ulong)MaxOperations && (bytes + lastBytes <= MaxBytes || bytes == 0);
    }

    private long BytesBefore(ulong sequence) =>
        sequence == Next ? _appendedBytes : this[sequence].BytesBefore;

    private void Resize(int slots)
    {
        var operations = new WindowOperation[slots];
        ulong mask = (ulong)slots - 1;
        for (ulong sequence = Base; sequence < Next; sequence++)
        {
            operations[sequence & mask] = this[sequence];
        }

        (_operations, _mask) = (operations, mask);
    }
}
