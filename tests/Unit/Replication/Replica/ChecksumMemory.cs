using Ublk.Replication.Checksums;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Tests.Unit.Replication.Replica;

/// <summary>Memory for four pages of cached checksums.</summary>
internal sealed class ChecksumMemory : IChecksumMemory, IDisposable
{
    private const int MaxBytes = LiveChecksums.HeadBytes + 4 * ChecksumFile.PageBytes;

    private readonly MemoryMapping _mapping = MemoryMapping.Allocate(MaxBytes);

    public IoBuffer Bytes { get; private set; }

    public bool TryGrow()
    {
        if (Bytes.LengthBytes > 0)
        {
            return false;
        }

        Bytes = _mapping.Slice(0, MaxBytes);
        Bytes.Span.Clear();
        return true;
    }

    public void Release() => Bytes = default;

    public void Dispose() => _mapping.Dispose();
}
