using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Nbd;

/// <content>Runs requests on the target.</content>
internal sealed partial class NbdTransmission
{
    private const int NoPart = -1;

    /// <summary>Maximum extents in one reply; limits how long the look-ups block the loop.</summary>
    private const int MaxExtents = 256;

    private readonly SlotTable<Operation> _operations;
    private readonly SlotTable<Part> _parts;
    private readonly NbdTicket?[] _tickets;

    private enum Step : byte
    {
        /// <summary>A read, a write or a flush: all of it at once.</summary>
        Whole,
        /// <summary>Reading the blocks that are changed only in part.</summary>
        Edges,
        /// <summary>A range, in steps of the target's maximum length.</summary>
        Range,
        /// <summary>Zeros, written as data because the target has no other way.</summary>
        Zeros,
        /// <summary>A flush after the operation, instead of FUA.</summary>
        Sync,
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status)
    {
        if (!_operations.TryFind(token, out int slot))
        {
            throw new InvalidOperationException($"NBD request {token:x} was completed twice");
        }

        ref Operation operation = ref _operations[slot];
        bool isRefusedStep = status == BlockStatus.NotSupported && operation.Step == Step.Range;
        if (operation.Outcome == NbdOutcome.Done && !isRefusedStep)
        {
            operation.Outcome = NbdOutcomes.Of(status);
        }

        if (--operation.PartsLeft > 0)
        {
            return;
        }

        if (isRefusedStep)
        {
            GoWithoutTarget(slot);
        }
        else if (operation.Outcome == NbdOutcome.Done && operation.Step == Step.Edges)
        {
            OnEdgesRead(slot);
        }
        else if (operation.Outcome == NbdOutcome.Done && operation.LeftBytes > 0)
        {
            TakeStep(slot);
        }
        else if (operation.Outcome == NbdOutcome.Done && operation.NeedsSync)
        {
            operation.NeedsSync = false;
            operation.Step = Step.Sync;
            Submit(slot, BlockOperation.Flush, BlockRequestFlags.None, 0, 0);
        }
        else
        {
            Finish(slot);
        }
    }

    void INbdTicketOwner.OnTurn(int slot) => Start(slot);

    private void Serve(int slot)
    {
        ref Operation operation = ref _operations[slot];
        var range = new NbdRange(
            operation.StartBytes, operation.EndBytes, operation.Request.Changes, operation.HasEdges);
        if (operation.Request.Command == NbdCommand.BlockStatus)
        {
            TellExtents(slot);
        }
        else if (_export.Order.Enter(_tickets[slot] ??= new NbdTicket(this, slot), range))
        {
            Start(slot);
        }
    }

    private void Start(int slot)
    {
        switch (_operations[slot].Request.Command)
        {
            case NbdCommand.Read:
                Transfer(slot, BlockOperation.Read, BlockRequestFlags.None);
                break;
            case NbdCommand.Write when _operations[slot].HasEdges:
                ReadEdges(slot);
                break;
            case NbdCommand.Write:
                Write(slot);
                break;
            case NbdCommand.Flush:
                Submit(slot, BlockOperation.Flush, BlockRequestFlags.None, 0, 0);
                break;
            case NbdCommand.Trim or NbdCommand.WriteZeroes:
                StartRange(slot);
                break;
            default:
                Finish(slot); // Nothing of an export is kept in memory, so there is nothing to cache.
                break;
        }
    }

    private bool IsForced(in NbdRequest request) =>
        request.Has(NbdCommandFlags.Fua) && _export.Limits.HasVolatileCache;

    private void Write(int slot)
    {
        bool isForced = IsForced(_operations[slot].Request);
        bool isForcedWrite = isForced && _export.Limits.CanForceUnitAccess;
        _operations[slot].NeedsSync = isForced && !isForcedWrite;
        Transfer(slot, BlockOperation.Write,
            isForcedWrite ? BlockRequestFlags.ForceUnitAccess : BlockRequestFlags.None);
    }

    // The steps cover the whole blocks of the range. A trim, which is a hint, leaves its edges alone.
    private void StartRange(int slot)
    {
        ref Operation operation = ref _operations[slot];
        operation.NeedsSync = IsForced(operation.Request);
        operation.AtBytes = operation.StartBytes + (operation.BeforeBytes > 0 ? _blockBytes : 0);
        long end = operation.EndBytes - (operation.AfterBytes > 0 ? _blockBytes : 0);
        operation.LeftBytes = Math.Max(0, end - operation.AtBytes);
        if (operation.HasEdges && operation.Request.Has(NbdCommandFlags.FastZero))
        {
            operation.Outcome = NbdOutcome.NotFast;
            Finish(slot);
        }
        else if (operation.HasEdges && operation.Request.Command == NbdCommand.WriteZeroes)
        {
            ReadEdges(slot);
        }
        else if (operation.LeftBytes > 0)
        {
            TakeStep(slot);
        }
        else
        {
            Finish(slot);
        }
    }

    private void Transfer(int slot, BlockOperation kind, BlockRequestFlags flags)
    {
        ref Operation operation = ref _operations[slot];
        ulong token = _operations.IdOf(slot);
        long offset = operation.StartBytes;
        for (int part = operation.FirstPart; part != NoPart; part = _parts[part].Next)
        {
            operation.PartsLeft++;
        }

        // The last part may complete the request inside the call.
        for (int part = operation.FirstPart; part != NoPart;)
        {
            IoBuffer memory = _parts[part].Memory;
            part = _parts[part].Next;
            _export.Requests.Submit(
                new BlockRequest(kind, flags, offset, memory.LengthBytes, memory, token), this);
            offset += memory.LengthBytes;
        }
    }

    private void Submit(
        int slot, BlockOperation kind, BlockRequestFlags flags, long offsetBytes, long lengthBytes,
        IoBuffer memory = default)
    {
        _operations[slot].PartsLeft = 1;
        _export.Requests.Submit(new BlockRequest(
            kind, flags, offsetBytes, lengthBytes, memory, _operations.IdOf(slot)), this);
    }

    private void TakeStep(int slot)
    {
        ref Operation operation = ref _operations[slot];
        operation.Step = operation.Step == Step.Zeros ? Step.Zeros : Step.Range;
        bool isTrim = operation.Request.Command == NbdCommand.Trim;
        long mostBytes = NbdZeros.LengthBytes;
        if (operation.Step != Step.Zeros)
        {
            mostBytes = isTrim ? _export.Limits.MaxDiscardBytes : _export.Limits.MaxWriteZeroesBytes;
        }

        if (mostBytes == 0)
        {
            GoWithoutTarget(slot);
            return;
        }

        long at = operation.AtBytes;
        long length = Math.Min(operation.LeftBytes, mostBytes);
        operation.AtBytes += length;
        operation.LeftBytes -= length;
        operation.StepBytes = length;
        if (operation.Step == Step.Zeros)
        {
            Submit(slot, BlockOperation.Write, BlockRequestFlags.None, at, length, _zeros.Take((int)length));
            return;
        }

        BlockRequestFlags flags = operation.Request.Has(NbdCommandFlags.NoHole)
            ? BlockRequestFlags.NoUnmap : BlockRequestFlags.None;
        flags |= operation.Request.Has(NbdCommandFlags.FastZero)
            ? BlockRequestFlags.OnlyFast : BlockRequestFlags.None;
        Submit(slot, isTrim ? BlockOperation.Discard : BlockOperation.WriteZeroes, flags, at, length);
    }

    // A trim is a hint, which need not be followed. Zeros are written as data, unless that is too slow.
    private void GoWithoutTarget(int slot)
    {
        ref Operation operation = ref _operations[slot];
        if (operation.Request.Command == NbdCommand.Trim)
        {
            Finish(slot);
            return;
        }

        if (operation.Request.Has(NbdCommandFlags.FastZero))
        {
            operation.Outcome = NbdOutcome.NotFast;
            Finish(slot);
            return;
        }

        operation.Step = Step.Zeros;
        operation.AtBytes -= operation.StepBytes;
        operation.LeftBytes += operation.StepBytes;
        TakeStep(slot);
    }

    private void TellExtents(int slot)
    {
        NbdRequest request = _operations[slot].Request;
        _operations.Return(slot);
        Span<NbdExtent> extents = stackalloc NbdExtent[MaxExtents];
        int most = request.Has(NbdCommandFlags.RequestOne) ? 1 : MaxExtents;
        if (_tellsAllocation)
        {
            int count = FindExtents(request, bitmap: null, extents[..most]);
            AddExtents(request, NbdNegotiation.AllocationContextId, extents[..count], _bitmap is null);
        }

        if (_bitmap is not null)
        {
            int count = FindExtents(request, _bitmap, extents[..most]);
            AddExtents(request, NbdNegotiation.BitmapContextId, extents[..count], isLast: true);
        }

        AnsweredCount++;
        Flush();
    }

    private NbdExtent AllocationAt(long offsetBytes, long lengthBytes)
    {
        long before = offsetBytes & (_blockBytes - 1);
        BlockExtent found = (_export.Target as IBlockExtents)?.ExtentAt(offsetBytes - before) ??
            new BlockExtent(before + lengthBytes, IsHole: false);
        return new NbdExtent(
            found.LengthBytes - before,
            found.IsHole ? NbdExtentFlags.Hole | NbdExtentFlags.Zero : NbdExtentFlags.None);
    }

    private int FindExtents(in NbdRequest request, NbdBitmap? bitmap, Span<NbdExtent> extents)
    {
        (long offsetBytes, long lengthBytes) = ((long)request.OffsetBytes, (long)request.LengthBytes);
        int count = 0;

        // Neighbours of one kind are merged, so the extents alone do not bound the work.
        for (int looks = 0; lengthBytes > 0 && looks < 4 * MaxExtents; looks++)
        {
            (long length, NbdExtentFlags flags) =
                bitmap?.ExtentAt(offsetBytes) ?? AllocationAt(offsetBytes, lengthBytes);
            length = Math.Min(length, lengthBytes);
            if (count > 0 && extents[count - 1].Flags == flags)
            {
                extents[count - 1] = new NbdExtent(extents[count - 1].LengthBytes + length, flags);
            }
            else if (count == extents.Length)
            {
                break;
            }
            else
            {
                extents[count++] = new NbdExtent(length, flags);
            }

            offsetBytes += length;
            lengthBytes -= length;
        }

        return count;
    }

    private struct Operation
    {
        public NbdRequest Request;
        public Step Step;
        public NbdOutcome Outcome;
        public bool NeedsSync;
        public bool HoldsZeros;

        /// <summary>Whether it is a piece of an oversize request.</summary>
        public bool IsPiece;

        /// <summary>Requests in flight at the target.</summary>
        public int PartsLeft;

        /// <summary>Memory of its payload, in order.</summary>
        public int FirstPart;
        public int LastPart;
        public int RentedBytes;

        /// <summary>Where the next step begins, what is left, and the length of the last one.</summary>
        public long AtBytes;
        public long LeftBytes;
        public long StepBytes;

        /// <summary>Bytes of its first and last block that are outside its range.</summary>
        public int BeforeBytes;
        public int AfterBytes;

        /// <summary>Memory for the old content of those blocks; empty if it needs none.</summary>
        public IoBuffer FirstEdge;
        public IoBuffer LastEdge;

        public readonly bool HasEdges => (BeforeBytes | AfterBytes) != 0;

        /// <summary>Its range, widened to whole blocks.</summary>
        public readonly long StartBytes => (long)Request.OffsetBytes - BeforeBytes;

        public readonly long EndBytes => (long)(Request.OffsetBytes + Request.LengthBytes) + AfterBytes;

        public readonly int MemoryBytes => Request.IsTransfer ? (int)(EndBytes - StartBytes) : 0;
    }

    private struct Part
    {
        public IoBuffer Memory;
        public int Next;
    }
}
