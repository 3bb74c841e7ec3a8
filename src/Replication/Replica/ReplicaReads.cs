using Ublk.Replication.Changes;
using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Reads for peers: data for a primary whose own copy is stale, and digests and blocks for comparisons and
/// repairs (docs/internals/replication.md, sections 6 and 7 and rules 13, 19). A is taken when a read begins,
/// and the highest issued operation when it ends. If a read names a stream position instead, later operations
/// wait until the range has been read.
/// </summary>
internal sealed class ReplicaReads
{
    // If the shared reply memory cannot hold a whole range, digests are computed in smaller slices.
    private const int LeastSliceBytes = 128 << 10;

    private readonly ReplicaContext _context;
    private readonly ReplicaProgress _progress;
    private readonly RangeOrder _order;
    private readonly int _firstSlot;
    private readonly PeerRead[] _reads;
    private readonly Stack<int> _free = new();
    private readonly Queue<PeerRead> _waiting = new();

    /// <summary>Starts with nothing in flight.</summary>
    public ReplicaReads(
        ReplicaContext context, ReplicaProgress progress, RangeOrder order, int firstSlot)
    {
        _context = context;
        _progress = progress;
        _order = order;
        _firstSlot = firstSlot;
        _reads = new PeerRead[context.Options.MaxReads];
        for (int slot = _reads.Length - 1; slot >= 0; slot--)
        {
            _free.Push(slot);
        }
    }

    /// <summary>Whether none is in flight.</summary>
    public bool IsIdle => _free.Count == _reads.Length;

    /// <summary>Whether the wait queue is full.</summary>
    public bool IsFull => _waiting.Count >= _context.Options.MaxWaitingReads;

    /// <summary>Handles a primary's read.</summary>
    public void Add(int session, in Read read) => Add(new PeerRead
    {
        Session = session, Kind = MessageKind.Read, Epoch = read.Epoch, Id = read.Id,
        Offset = read.OffsetBytes, Length = read.LengthBytes, Needed = read.Acknowledged.Value,
    });

    /// <summary>Handles a request for digests.</summary>
    /// <param name="isRepair">Whether a missing region is compared in order to repair it.</param>
    public void Add(int session, in DigestsRequest request, bool isRepair)
    {
        var read = new PeerRead
        {
            Session = session, Kind = MessageKind.Digests, Epoch = request.Epoch, Id = request.Id,
            Offset = request.OffsetBytes, Length = (int)Math.Min(request.LengthBytes, int.MaxValue),
            Unit = request.UnitBytes, IsRepair = isRepair, Position = request.Position.Value,
        };
        if (request.LengthBytes > MessageLimits.MaxPayloadBytes)
        {
            Answer(read, AnswerStatus.InvalidRange);
            return;
        }

        Add(read);
    }

    /// <summary>Handles a request for blocks.</summary>
    /// <param name="wanted">A bit for each block.</param>
    /// <param name="isRepair">Whether to read the range even if it is missing here.</param>
    public void Add(int session, in CopyRequest request, in IoBuffer wanted, bool isRepair)
    {
        BlockSet bits = BlockSet.Read(wanted.Span) & BlockSet.Of(0, request.Blocks);
        var read = new PeerRead
        {
            Session = session, Kind = MessageKind.CopyChunk, Epoch = request.Epoch, Id = request.Id,
            Offset = request.OffsetBytes, Length = request.LengthBytes, Wanted = bits,
            RangeEnd = request.OffsetBytes + request.LengthBytes, RangeStart = request.OffsetBytes,
            IsRepair = isRepair,
        };
        if (read.TryNextRun())
        {
            Add(read);
        }
    }

    /// <summary>Retries reads that waited for operations or for memory.</summary>
    public void Step()
    {
        for (int count = _waiting.Count; count > 0; count--)
        {
            Add(_waiting.Dequeue());
        }
    }

    /// <summary>Drops the queued reads of a session that has ended.</summary>
    public void Drop(int session)
    {
        for (int count = _waiting.Count; count > 0; count--)
        {
            PeerRead read = _waiting.Dequeue();
            if (read.Session != session)
            {
                _waiting.Enqueue(read);
            }
        }
    }

    /// <summary>An image read has ended.</summary>
    /// <param name="result">Bytes, or −errno.</param>
    public void OnImageEnded(int slot, int result)
    {
        ref PeerRead current = ref _reads[slot];
        bool isCorrupt = result == -Errno.EILSEQ;
        AnswerStatus status = StatusOf(current, result, isCorrupt);
        status = status == AnswerStatus.Ok ? MayNotShow(current) ?? status : status;
        if (status == AnswerStatus.Ok && current.Kind == MessageKind.Digests &&
            !TryFinishDigests(slot, isCorrupt))
        {
            return;
        }

        PeerRead read = current;
        current = default;
        _free.Push(slot);
        if (read.Position != 0)
        {
            _order.Remove(_firstSlot + slot);
        }

        if (status != AnswerStatus.Ok)
        {
            GiveBack(read);
            Answer(read, status);
            return;
        }

        switch (read.Kind)
        {
            case MessageKind.Read: AnswerRead(read); break;
            case MessageKind.Digests: AnswerDigests(read); break;
            default: CopyAnswer.Send(_context.Effects, read, Issued(read)); break;
        }
    }

    private static AnswerStatus StatusOf(in PeerRead read, int result, bool isCorrupt)
    {
        if (result == read.Buffer.LengthBytes)
        {
            return AnswerStatus.Ok;
        }

        if (!isCorrupt)
        {
            return AnswerStatus.IoError;
        }

        return read.Kind == MessageKind.Digests ? AnswerStatus.Ok : AnswerStatus.Corrupt;
    }

    // For a block request, starts all runs at once, as far as slots and memory allow.
    private void Add(PeerRead read)
    {
        while (TryBegin(read) && read.TryNextRun())
        {
        }
    }

    private bool TryBegin(in PeerRead read)
    {
        AnswerStatus? refusal =
            _context.IsLegal(read.Offset, read.Length) ? MayNotShow(read) : AnswerStatus.InvalidRange;
        if (refusal is { } status)
        {
            Answer(read, status);
            return false;
        }

        PeerRead begun = read;
        bool hasApplied = _progress.Applied >= read.Needed;
        if (!hasApplied || _free.Count == 0 || !TryRent(ref begun))
        {
            Defer(read);
            return false;
        }

        int slot = _free.Pop();
        _reads[slot] = begun;
        if (read.Position != 0)
        {
            _order.Add(
                _firstSlot + slot, RangeOrder.PlaceBehind(read.Position), read.Offset, read.Length);
        }

        OnTurn(slot);
        return true;
    }

    /// <summary>A read may go to the image, unless there is something else to wait for.</summary>
    public void OnTurn(int slot)
    {
        ref PeerRead read = ref _reads[slot];
        bool mustWait = read.Position != 0 && _order.TryWait(
            _firstSlot + slot, RangeOrder.PlaceBehind(read.Position), read.Offset, read.Length);
        if (!mustWait)
        {
            ReadNext(slot);
        }
    }

    private void ReadNext(int slot)
    {
        ref PeerRead read = ref _reads[slot];
        _context.Checksums.Read(
            ReplicaContext.Name(ReplicaIo.Read, (ulong)slot), read.Offset + read.Read, read.Buffer,
            compares: read.Kind == MessageKind.Digests);
    }

    private bool TryRent(ref PeerRead read)
    {
        bool isDigests = read.Kind == MessageKind.Digests;
        int least = isDigests ? Math.Max(LeastSliceBytes, read.Unit) : read.Length;
        int slice = read.Length;
        while (!_context.Effects.TryRent(slice, out read.Buffer))
        {
            if (slice <= least)
            {
                return false;
            }

            slice = Math.Max(least, SliceBelow(slice));
        }

        int units = isDigests ? (read.Length + read.Unit - 1) / read.Unit : 0;
        if (units == 0 || _context.Effects.TryRent(units * Digest.SizeBytes, out read.Digests))
        {
            return true;
        }

        _context.Effects.Return(read.Buffer);
        return false;
    }

    // A power of two, as units are.
    private static int SliceBelow(int slice) =>
        (int)(System.Numerics.BitOperations.RoundUpToPowerOf2((uint)slice) / 2);

    private void GiveBack(in PeerRead read)
    {
        _context.Effects.Return(read.Buffer);
        if (read.Digests.LengthBytes > 0)
        {
            _context.Effects.Return(read.Digests);
        }
    }

    // The stream must not wait for a slot or memory, so a read at a stream position has to be requested
    // again.
    private void Defer(in PeerRead read)
    {
        if (read.Position != 0)
        {
            Answer(read, AnswerStatus.Busy);
        }
        else
        {
            _waiting.Enqueue(read);
        }
    }

    // Before the epoch has started, its writer may read everything: it knows from the claims what is stale.
    private AnswerStatus? MayNotShow(in PeerRead read)
    {
        if (_context.IsFailed)
        {
            return AnswerStatus.Failed; // The failed sync may have lost applied data.
        }

        if (_context.State.Promise.Epoch != read.Epoch.Value)
        {
            return AnswerStatus.WrongEpoch;
        }

        bool isStarted = _context.State.EpochStart.Epoch == read.Epoch.Value;
        return isStarted && !read.IsRepair && _context.IsMissing(read.Offset, read.Length)
            ? AnswerStatus.Missing : null;
    }

    private void AnswerRead(in PeerRead read) => _context.Effects.Send(read.Session, new ReadReply(
        read.Epoch, read.Id, AnswerStatus.Ok, Issued(read), Crc32C.Compute(read.Buffer.Span), read.Length),
        read.Buffer);

    // Usually one slice. If a stream position was requested, all slices are read at that position.
    private bool TryFinishDigests(int slot, bool isCorrupt)
    {
        ref PeerRead read = ref _reads[slot];
        ReadOnlySpan<byte> bytes = read.Buffer.Span;
        Span<byte> digests = read.Digests.Span;
        for (int at = 0; at < bytes.Length; at += read.Unit, read.Hashed += Digest.SizeBytes)
        {
            int length = Math.Min(read.Unit, bytes.Length - at);
            Span<byte> digest = digests.Slice(read.Hashed, Digest.SizeBytes);
            if (!isCorrupt || !TryMarkCorrupt(read.Offset + read.Read + at, length, digest))
            {
                BlockDigest.Put(bytes.Slice(at, length), digest);
            }
        }

        read.Read += bytes.Length;
        if (read.Read == read.Length)
        {
            return true;
        }

        read.Buffer = read.Buffer.Slice(0, Math.Min(bytes.Length, read.Length - read.Read));
        ReadNext(slot);
        return false;
    }

    private bool TryMarkCorrupt(long offsetBytes, int lengthBytes, Span<byte> digest)
    {
        for (int at = 0; at < lengthBytes; at += BlockChecksum.BlockBytes)
        {
            if (_context.Checksums.IsBad(offsetBytes + at, out uint kept))
            {
                CorruptDigest.Write(digest, kept);
                return true;
            }
        }

        return false;
    }

    private void AnswerDigests(in PeerRead read)
    {
        _context.Effects.Return(read.Buffer);
        BlockSet unverified = _context.Checksums.Doubts.UnverifiedIn(ReplicaContext.RegionOf(read.Offset));
        if (!unverified.IsEmpty)
        {
            _context.Effects.Send(
                read.Session, new Unverified(read.Epoch, read.Id, unverified.Lower, unverified.Upper));
        }

        _context.Effects.Send(read.Session, new Digests(
            read.Epoch, read.Id, AnswerStatus.Ok, Issued(read), read.Digests.LengthBytes), read.Digests);
    }

    private void Answer(in PeerRead read, AnswerStatus status)
    {
        switch (read.Kind)
        {
            case MessageKind.Read:
                _context.Effects.Send(
                    read.Session, new ReadReply(read.Epoch, read.Id, status, Sequence.None, 0, 0));
                break;
            case MessageKind.Digests:
                _context.Effects.Send(read.Session, new Digests(
                    read.Epoch, read.Id, status, Sequence.None, 0));
                break;
            default:
                _context.Effects.Send(read.Session, new CopyChunk(
                    read.Epoch, read.Id, status, read.RangeStart, (int)(read.RangeEnd - read.RangeStart),
                    Sequence.None, 0, CopyFlags.None));
                break;
        }
    }

    private Sequence Issued(in PeerRead read) => new(
        Math.Min(_context.HighestVersion(read.Offset, read.Length), MessageLimits.MaxInteger));
}
