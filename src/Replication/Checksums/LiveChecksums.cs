using System.Runtime.InteropServices;
using Ublk.Replication.Store;
using Ublk.Uring;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The layout of an <see cref="IChecksumMemory"/>. Each step takes effect with one store, so a kill leaves it
/// exact (docs/internals/disk-format.md, "Cached checksums").
/// <code>
/// offset
///     0  512 changes in flight, 8 bytes each: first block (40 bits), blocks (23), is zeroing (1); or 0
///  4096  for each of 2048 frames, 4 bytes: 1 + its page while the file lacks a change of it; or 0
/// 12288  the frames, 4096 bytes each
/// </code>
/// </summary>
internal readonly struct LiveChecksums(IChecksumMemory memory)
{
    public const int MaxChanges = 512;

    /// <summary>The frames cover 8 GiB of a volume. The kernel's page cache has the other pages.</summary>
    public const int MaxFrames = 2048;

    public const int HeadBytes = PagesAt + MaxFrames * sizeof(int);

    private const int PagesAt = MaxChanges * sizeof(ulong);
    private const int CountShift = 40;
    private const ulong ZeroingBit = 1ul << 63;

    public int Frames => Math.Max(0, memory.Bytes.LengthBytes - HeadBytes) / ChecksumFile.PageBytes;

    private Span<ulong> Changes => MemoryMarshal.Cast<byte, ulong>(memory.Bytes.Span[..PagesAt]);

    private Span<int> Pages => MemoryMarshal.Cast<byte, int>(memory.Bytes.Span[PagesAt..HeadBytes]);

    public IoBuffer Frame(int frame) =>
        memory.Bytes.Slice(HeadBytes + frame * ChecksumFile.PageBytes, ChecksumFile.PageBytes);

    /// <summary>The page in a frame if it has changes that the file lacks; otherwise −1.</summary>
    public int ChangedPageIn(int frame) => Pages[frame] - 1;

    /// <summary>Call before a frame changes, and with −1 once the file has all its changes.</summary>
    public void SetChangedPage(int frame, int page) => Volatile.Write(ref Pages[frame], page + 1);

    /// <summary>Call before the image changes.</summary>
    public void BeginChange(int slot, long firstBlock, long blocks, bool isZeroing) => Volatile.Write(
        ref Changes[slot], (ulong)firstBlock | (ulong)blocks << CountShift | (isZeroing ? ZeroingBit : 0));

    /// <summary>Call once the frames have the checksums of the change.</summary>
    public void EndChange(int slot) => Volatile.Write(ref Changes[slot], 0);

    /// <summary>The change that a killed process had in flight in a slot; no blocks for none.</summary>
    public (long FirstBlock, long Blocks, bool IsZeroing) ChangeIn(int slot)
    {
        ulong change = Changes[slot];
        return (
            (long)(change & (1ul << CountShift) - 1), (long)((change & ~ZeroingBit) >> CountShift),
            (change & ZeroingBit) != 0);
    }
}
