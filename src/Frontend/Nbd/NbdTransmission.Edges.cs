using Ublk.Uring;
using Ublk.Wire.Blocks;

namespace Ublk.Frontend.Nbd;

/// <content>
/// Requests that begin or end inside a block; such a block is an edge. The target takes only whole blocks, so
/// a write reads its edges first, and writes the bytes outside its range back unchanged.
/// </content>
internal sealed partial class NbdTransmission
{
    private void ReadEdges(int slot)
    {
        _operations[slot].Step = Step.Edges;
        TransferEdges(slot, BlockOperation.Read);
    }

    private void TransferEdges(int slot, BlockOperation kind)
    {
        Operation operation = _operations[slot]; // A copy: the request may complete inside Submit.
        bool hasFirst = operation.FirstEdge.LengthBytes > 0, hasLast = operation.LastEdge.LengthBytes > 0;
        _operations[slot].PartsLeft = hasFirst && hasLast ? 2 : 1;
        var first = new BlockRequest(kind, BlockRequestFlags.None, operation.StartBytes, _blockBytes,
            operation.FirstEdge, _operations.IdOf(slot));
        if (hasFirst)
        {
            _export.Requests.Submit(first, this);
        }

        if (hasLast)
        {
            _export.Requests.Submit(
                first with { OffsetBytes = operation.EndBytes - _blockBytes, Buffer = operation.LastEdge },
                this);
        }
    }

    private void OnEdgesRead(int slot)
    {
        ref Operation operation = ref _operations[slot];
        int before = operation.BeforeBytes, after = operation.AfterBytes;
        Span<byte> first = operation.FirstEdge.Span, last = operation.LastEdge.Span;
        bool isInsideOne = after > 0 && last.IsEmpty;
        operation.Step = Step.Whole;
        if (operation.Request.Command == NbdCommand.Write)
        {
            first[..before].CopyTo(_parts[operation.FirstPart].Memory.Span);
            (isInsideOne ? first : last)[^after..].CopyTo(_parts[operation.LastPart].Memory.Span[^after..]);
            Write(slot);
            return;
        }

        if (isInsideOne)
        {
            first[before..^after].Clear();
        }
        else
        {
            first[before..].Clear();
            last[..^after].Clear();
        }

        TransferEdges(slot, BlockOperation.Write);
    }

    // A request inside one block needs that block only once.
    private bool TryRentEdges(ref Operation operation)
    {
        bool hasFirst = operation.BeforeBytes > 0;
        bool isOneBlock = operation.EndBytes - operation.StartBytes == _blockBytes;
        bool hasLast = operation.AfterBytes > 0 && !(hasFirst && isOneBlock);
        return (!hasFirst || TryRentEdge(ref operation.FirstEdge)) &&
            (!hasLast || TryRentEdge(ref operation.LastEdge));
    }

    private bool TryRentEdge(ref IoBuffer edge) =>
        edge.LengthBytes > 0 || _pool.TryRent(_blockBytes, out edge);

    private void ReturnEdge(ref IoBuffer edge)
    {
        if (edge is { LengthBytes: > 0 } block)
        {
            edge = default;
            _pool.Return(block);
        }
    }

    // The client's bytes in one block of a request's memory.
    private IoBuffer PayloadOf(in Operation operation, int part)
    {
        IoBuffer memory = _parts[part].Memory;
        int before = part == operation.FirstPart ? operation.BeforeBytes : 0;
        int after = part == operation.LastPart ? operation.AfterBytes : 0;
        return memory.Slice(before, memory.LengthBytes - before - after);
    }

    // Moves the bytes that were asked for to the front: what is sent returns to the pool by its address.
    private void CutEdges(in Operation read)
    {
        for (int part = read.FirstPart; part != NoPart; part = _parts[part].Next)
        {
            IoBuffer memory = _parts[part].Memory, payload = PayloadOf(read, part);
            payload.Span.CopyTo(memory.Span);
            _parts[part].Memory = memory.Slice(0, payload.LengthBytes);
        }

        HeldBytes -= read.BeforeBytes + read.AfterBytes;
        _readBytes -= read.BeforeBytes + read.AfterBytes;
    }
}
