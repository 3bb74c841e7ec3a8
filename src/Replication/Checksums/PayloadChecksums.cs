using Ublk.Replication.Changes;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Checksums;

/// <summary>
/// Computes the CRC-32C with which a write is checked on arrival. For a long one, the same pass gives the
/// checksums of its blocks, whose bytes would have left the processor's cache by the end of the write.
/// </summary>
internal sealed class PayloadChecksums
{
    // Shorter writes are too many for an array each.
    private const int LeastBytes = 32 << 10;

    private readonly Stack<uint[]> _free = new();

    /// <param name="checksums">Those of its blocks, for <see cref="Return"/>; or null.</param>
    public uint Compute(in Write write, in IoBuffer payload, out uint[]? checksums)
    {
        checksums = null;
        if (payload.LengthBytes < LeastBytes ||
            (write.OffsetBytes | (long)payload.LengthBytes) % BlockChecksum.BlockBytes != 0)
        {
            return Crc32C.Compute(payload.Span);
        }

        checksums = _free.TryPop(out uint[]? free) ? free : new uint[BlockSet.Blocks];
        return BlockChecksum.OfEach(payload.Span, checksums);
    }

    public void Return(uint[]? checksums)
    {
        if (checksums is not null)
        {
            _free.Push(checksums);
        }
    }

    public void Trim() => _free.Clear();
}
