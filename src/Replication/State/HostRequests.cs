using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>A request of the host until it is answered.</summary>
internal struct HostRequest
{
    /// <summary>The request.</summary>
    public BlockRequest Request;

    /// <summary>CRC32C of a write's payload.</summary>
    public uint Crc;

    /// <summary>The completion callback.</summary>
    public IBlockCompletion Completion;

    /// <summary>When it times out, by the machine's clock.</summary>
    public long Deadline;

    /// <summary>The operation it became; 0 while it is held.</summary>
    public ulong Sequence;

    /// <summary>It is complete when everything through this is durable on a quorum.</summary>
    public ulong Through;

    /// <summary>The operation whose quorum a read waits for; 0 for none.</summary>
    public ulong WaitsFor;

    /// <summary>The next read that waits for the same operation; 0 for none.</summary>
    public ulong NextWaiter;

    /// <summary>Sources that have failed for this read, or for its next piece.</summary>
    public ReplicaMask Tried;

    /// <summary>Bytes read so far, and bytes currently requested from a source.</summary>
    public int ReadBytes, AskedBytes;

    /// <summary>No source could read all of it: each is asked for pieces.</summary>
    public bool IsInPieces;

    /// <summary>A direct read of the local image could not use or verify its buffer.</summary>
    public bool NeedsMessage;

    /// <summary>The payload must be released here, because the operation was never sequenced.</summary>
    public bool OwnsPayload;

    /// <summary>A source is filling the buffer, so the request cannot be answered now.</summary>
    public bool IsReading;

    /// <summary>The place of that source.</summary>
    public byte Source;

    /// <summary>The buffer is filled; the read only waits for a valid lease.</summary>
    public bool HasBytes;

    /// <summary>It timed out while the buffer was being filled.</summary>
    public bool IsOverdue;
}

/// <summary>
/// The host's pending requests. Each is completed exactly once, here. Completions and payload releases are
/// delivered only after an event has been handled, because a callback may submit more requests at once.
/// </summary>
internal sealed class HostRequests
{
    private readonly SlotTable<HostRequest> _slots;
    private readonly IVolumeEffects _effects;
    private readonly Queue<HostAnswer> _answers = new();
    private readonly Queue<IoBuffer> _payloads = new();
    private bool _isDelivering;

    /// <summary>Creates an empty table.</summary>
    /// <param name="capacity">Maximum number of pending requests.</param>
    public HostRequests(int capacity, IVolumeEffects effects)
    {
        _slots = new SlotTable<HostRequest>(capacity, "requests of the host");
        _effects = effects;
    }

    /// <summary>Number of pending requests.</summary>
    public int Count => _slots.RentedCount;

    /// <inheritdoc cref="SlotTable{T}.UsedCount"/>
    public int UsedCount => _slots.UsedCount;

    /// <summary>A request.</summary>
    public ref HostRequest this[int slot] => ref _slots[slot];

    /// <summary>Adds a request.</summary>
    /// <param name="crc">CRC32C of a write's payload.</param>
    /// <param name="deadline">When it times out.</param>
    /// <returns>Its id.</returns>
    public ulong Add(in BlockRequest request, uint crc, IBlockCompletion completion, long deadline)
    {
        ref HostRequest entry = ref _slots.Rent(out int slot);
        entry.Request = request;
        entry.Crc = crc;
        entry.Completion = completion;
        entry.Deadline = deadline;
        entry.OwnsPayload = request.Operation == BlockOperation.Write;
        return _slots.IdOf(slot);
    }

    /// <summary>Finds a request; false when it was answered.</summary>
    /// <param name="id">Its id; 0 is never used.</param>
    public bool TryFind(ulong id, out int slot) => _slots.TryFind(id, out slot);

    /// <summary>The id of a slot; 0 if the slot is free.</summary>
    public ulong IdAt(int slot) => _slots.IsRented(slot) ? _slots.IdOf(slot) : 0;

    /// <summary>Answers a request.</summary>
    public void Answer(int slot, BlockStatus status)
    {
        HostRequest request = _slots[slot];
        if (request.IsReading)
        {
            throw new InvalidOperationException("a read is answered while its buffer is being filled");
        }

        _slots.Return(slot);
        if (request.OwnsPayload)
        {
            ReleasePayload(request.Request.Buffer);
        }

        _answers.Enqueue(new HostAnswer(request.Completion, request.Request.Token, status));
    }

    /// <summary>Removes a request without completing it; the caller takes that over.</summary>
    public HostRequest HandOver(int slot)
    {
        HostRequest request = _slots[slot];
        _slots.Return(slot);
        return request;
    }

    /// <summary>Queues the release of a write's payload.</summary>
    /// <param name="payload">The buffer as it was received.</param>
    public void ReleasePayload(in IoBuffer payload) => _payloads.Enqueue(payload);

    /// <summary>Runs the queued callbacks, after an event has been handled.</summary>
    public void Deliver()
    {
        if (_isDelivering)
        {
            return; // Re-entered from a callback; the loop below continues.
        }

        _isDelivering = true;
        while (_answers.Count > 0 || _payloads.Count > 0)
        {
            if (_answers.TryDequeue(out HostAnswer answer))
            {
                answer.Completion.OnBlockCompleted(answer.Token, answer.Status);
            }
            else
            {
                _effects.ReleasePayload(_payloads.Dequeue());
            }
        }

        _isDelivering = false;
    }

    private readonly record struct HostAnswer(IBlockCompletion Completion, ulong Token, BlockStatus Status);
}
