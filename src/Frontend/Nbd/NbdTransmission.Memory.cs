using Ublk.Uring;

namespace Ublk.Frontend.Nbd;

/// <content>Rents and returns the pool memory of requests.</content>
internal sealed partial class NbdTransmission
{
    private bool TryRentAll(int slot)
    {
        ref Operation operation = ref _operations[slot];
        while (operation.RentedBytes < operation.MemoryBytes)
        {
            int length = Math.Min(operation.MemoryBytes - operation.RentedBytes, PayloadPool.MaxBlockBytes);
            if (!_pool.TryRent(length, out IoBuffer memory))
            {
                return false;
            }

            _parts.Rent(out int part) = new Part { Memory = memory, Next = NoPart };
            if (operation.FirstPart == NoPart)
            {
                operation.FirstPart = part;
            }
            else
            {
                _parts[operation.LastPart].Next = part;
            }

            operation.LastPart = part;
            operation.RentedBytes += length;
            HeldBytes += length;
            _readBytes += operation.Request.Command == NbdCommand.Read ? length : 0;
        }

        if (operation.Request.Command == NbdCommand.WriteZeroes && !operation.HoldsZeros)
        {
            if (!_zeros.TryHold())
            {
                return false;
            }

            operation.HoldsZeros = true;
        }

        // Last, because an edge might split a large block that this request needs.
        return !operation.HasEdges || !operation.Request.Changes || TryRentEdges(ref operation);
    }

    private void ReturnParts(int slot)
    {
        ref Operation operation = ref _operations[slot];
        int part = operation.FirstPart;
        operation.FirstPart = NoPart;
        operation.RentedBytes = 0;
        while (part != NoPart)
        {
            Part returned = _parts[part];
            _parts.Return(part);
            part = returned.Next;
            ReturnMemory(returned.Memory, operation.Request.Command == NbdCommand.Read);
        }

        ReturnEdge(ref operation.FirstEdge);
        ReturnEdge(ref operation.LastEdge);
        if (operation.HoldsZeros)
        {
            operation.HoldsZeros = false;
            _zeros.Release();
        }
    }

    private void ReturnMemory(in IoBuffer memory, bool isOfRead)
    {
        HeldBytes -= memory.LengthBytes;
        _readBytes -= isOfRead ? memory.LengthBytes : 0;
        _pool.Return(memory); // Last, because memory waiters run inside this call.
    }
}
