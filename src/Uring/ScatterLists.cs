using Ublk.Uring.Abi;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>
/// Buffers that consist of several pieces of memory, for reads that only the kernel fills: arrays of
/// <c>iovec</c> that do not move. A list must not change while its read is in flight.
/// </summary>
/// <param name="lists">Their number.</param>
/// <param name="maxParts">The most parts of each, up to 1024.</param>
public sealed unsafe class ScatterLists(int lists, int maxParts) : IDisposable
{
    private readonly MemoryMapping _memory =
        MemoryMapping.Allocate((long)lists * maxParts * sizeof(IoVector));

    /// <summary>Fills one of the lists, and returns it as a buffer.</summary>
    /// <param name="parts">Memory of this process.</param>
    public IoBuffer Fill(int list, ReadOnlySpan<IoBuffer> parts)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual((uint)list, (uint)lists, nameof(list));
        ArgumentOutOfRangeException.ThrowIfGreaterThan(parts.Length, maxParts, nameof(parts));
        IoVector* vectors = (IoVector*)_memory.Pointer + list * maxParts;
        int length = 0;
        for (int i = 0; i < parts.Length; i++)
        {
            vectors[i] = new IoVector { Base = parts[i].Address, Length = (ulong)parts[i].Span.Length };
            length = checked(length + parts[i].LengthBytes);
        }

        return IoBuffer.OfVectors(vectors, parts.Length, length);
    }

    /// <inheritdoc/>
    public void Dispose() => _memory.Dispose();
}
