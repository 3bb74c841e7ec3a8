using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Pieces that a writer pushes while it reconciles, before its epoch has started: each with its intents
/// durable first, then written, then answered (docs/internals/replication.md, section 6 step 4 and rule 4).
/// The leader after an outage also gets pieces later, and syncs each before it answers (rule 36).
/// </summary>
internal sealed class ReplicaCopies
{
    // The most that a writer has in flight: 8 regions of 256 blocks.
    private const int MaxWaiting = 2048;

    private readonly ReplicaContext _context;
    private readonly ReplicaIntents _intents;
    private readonly Copy[] _copies;
    private readonly Queue<int> _marking;
    private readonly Queue<Copy> _waiting = new();
    private readonly ReplicaFlushes _flushes;
    private readonly Queue<(int Slot, ulong Sync)> _syncing = new();

    /// <summary>Starts with nothing in flight.</summary>
    /// <param name="intents">Makes intents durable before writes.</param>
    public ReplicaCopies(ReplicaContext context, ReplicaIntents intents, ReplicaFlushes flushes)
    {
        _flushes = flushes;
        _context = context;
        _intents = intents;
        _copies = new Copy[context.Options.MaxCopies];
        _marking = new Queue<int>(_copies.Length);
    }

    /// <summary>Pieces in flight, with those that wait for their turn.</summary>
    public int Count { get; private set; }

    /// <summary>Whether those pieces have come after the start of the epoch.</summary>
    public bool AreLate => _intents.IsHeld;

    /// <summary>Takes a piece.</summary>
    /// <param name="session">The sending session.</param>
    /// <param name="payload">Its bytes; this call takes ownership.</param>
    /// <returns>Null, or why the session has to end.</returns>
    public string? Accept(int session, in CopyChunk chunk, in IoBuffer payload)
    {
        bool hasBytes = chunk.PayloadBytes > 0;
        string? refusal = _context.RefusalOf(chunk, payload);
        bool isLate = _context.State.EpochStart.Epoch == chunk.Epoch.Value;

        // A hole without a new version would look like an image that was emptied, so zeros are written.
        bool isRented = isLate && chunk.Flags == CopyFlags.Zero;
        IoBuffer zeros = default;
        if (refusal is not null || _waiting.Count == MaxWaiting ||
            (isRented && !_context.Effects.TryRent(chunk.LengthBytes, out zeros)))
        {
            Release(hasBytes, payload);
            if (refusal is null)
            {
                Answer(session, chunk.Epoch, chunk.Id, AnswerStatus.Busy);
            }

            return refusal;
        }

        zeros.Span.Clear();
        _waiting.Enqueue(new Copy
        {
            IsUsed = true, Session = session, Epoch = chunk.Epoch, Id = chunk.Id, HasBytes = hasBytes,
            Expected = chunk.Flags == CopyFlags.ChecksumOnly ? chunk.Crc32C : null,
            OffsetBytes = chunk.OffsetBytes, LengthBytes = chunk.LengthBytes, IsRented = isRented,
            Payload = isRented ? zeros : payload,
        });
        Count++;
        _intents.IsHeld = isLate;
        BeginWaiting();
        return null;
    }

    /// <summary>A mark is durable.</summary>
    public void OnMarked(ulong ticket)
    {
        while (_marking.TryPeek(out int slot) && _copies[slot].Ticket <= ticket)
        {
            _ = _marking.Dequeue();
            Issue(slot);
        }
    }

    /// <summary>The write of a piece has ended.</summary>
    /// <param name="result">0 or more, or −errno.</param>
    /// <returns>Whether it succeeded. If not, nothing is reported until the failure is durable.</returns>
    public bool OnImageEnded(int slot, int result)
    {
        if (result >= 0 && AreLate)
        {
            _syncing.Enqueue((slot, _flushes.Begun + 1));
        }
        else
        {
            End(slot, isWritten: result >= 0);
        }

        return result >= 0;
    }

    /// <summary>Answers the late pieces that are synced.</summary>
    public void Step()
    {
        while (_syncing.TryPeek(out var first) && (_flushes.Ended >= first.Sync || _context.IsFailed))
        {
            End(_syncing.Dequeue().Slot, isWritten: !_context.IsFailed);
        }

        if (_syncing.Count > 0 && !_flushes.IsBusy)
        {
            _flushes.WantAnyway();
        }
    }

    private void End(int slot, bool isWritten)
    {
        Copy copy = Remove(slot);
        if (isWritten)
        {
            Answer(copy.Session, copy.Epoch, copy.Id, AnswerStatus.Ok);
        }

        BeginWaiting();
    }

    // Starts waiting pieces in arrival order.
    private void BeginWaiting()
    {
        while (_waiting.Count > 0 && Array.FindIndex(_copies, copy => !copy.IsUsed) is >= 0 and int slot)
        {
            _copies[slot] = _waiting.Dequeue();
            Prepare(slot);
        }
    }

    private void Prepare(int slot)
    {
        ref Copy copy = ref _copies[slot];
        IntentNeed need = _intents.Mark(copy.OffsetBytes, copy.LengthBytes, isForced: true);
        if (need.Step == IntentStep.Full)
        {
            Answer(copy.Session, copy.Epoch, copy.Id, AnswerStatus.Busy);
            _ = Remove(slot);
            return;
        }

        if (need.Step == IntentStep.Ready)
        {
            Issue(slot);
            return;
        }

        copy.Ticket = need.Ticket;
        _marking.Enqueue(slot);
    }

    private void Issue(int slot)
    {
        ref Copy copy = ref _copies[slot];
        if (!AreLate)
        {
            DoubtVersion(copy.OffsetBytes);
        }

        ulong io = ReplicaContext.Name(ReplicaIo.Copy, (ulong)slot);
        if (copy.HasBytes || copy.IsRented)
        {
            _context.Image.Write(io, copy.OffsetBytes, copy.Payload);
        }
        else if (copy.Expected is { } checksum)
        {
            _context.Image.Expect(io, copy.OffsetBytes, checksum);
        }
        else
        {
            _context.Image.Zero(io, copy.OffsetBytes, copy.LengthBytes, keepsSpace: false);
        }
    }

    // The version is unknown until the epoch's start sets it. If that never comes, part of the region may
    // hold another replica's data.
    private void DoubtVersion(long offsetBytes) =>
        _context.SetVersion(ReplicaContext.RegionOf(offsetBytes), RegionVersions.Unknown);

    private Copy Remove(int slot)
    {
        Copy copy = _copies[slot];
        _copies[slot] = default;
        Count--;
        _intents.IsHeld &= Count > 0;
        Release(copy.HasBytes, copy.Payload);
        if (copy.IsRented)
        {
            _context.Effects.Return(copy.Payload);
        }

        return copy;
    }

    private void Answer(int session, Epoch epoch, RequestId id, AnswerStatus status) =>
        _context.Effects.Send(session, new Copied(epoch, id, status));

    private void Release(bool hasBytes, in IoBuffer payload)
    {
        if (hasBytes)
        {
            _context.Effects.ReleasePayload(payload);
        }
    }

    private struct Copy
    {
        public bool IsUsed;
        public bool HasBytes;
        public bool IsRented;
        public int Session;
        public Epoch Epoch;
        public RequestId Id;
        public long OffsetBytes;
        public int LengthBytes;
        public uint? Expected;
        public ulong Ticket;
        public IoBuffer Payload;
    }
}
