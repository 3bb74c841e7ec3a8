using System.Buffers;
using Ublk.Uring.Native;

namespace Ublk.Replication.Store;

/// <summary>
/// The steps that make a metadata file, for a new replica and for a longer ring. They block.
/// </summary>
internal static class MetadataFile
{
    private const int ZeroBytes = 1 << 20;

    /// <summary>Allocates a file; false if its filesystem allocates space only when it is written.</summary>
    public static bool TryReserve(string path, long lengthBytes)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.ReadWrite);
        int result = file.Reserve(0, lengthBytes);
        StoreFiles.ThrowIfNoSpace(path, lengthBytes, result);
        return result >= 0;
    }

    /// <summary>
    /// Makes the file read as zeros, beginning with the first superblock. Both ends are used at once, and are
    /// written. Between them, allocated space that already reads as zeros is left as it is.
    /// </summary>
    public static void Erase(FileStream file, Superblock superblock, bool isAllocated)
    {
        using FileHandle holes = FileHandle.Open(file.Name, FileAccess.Read);
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(ZeroBytes);
        Span<byte> zeros = lent.Memory.Span;
        zeros.Clear();
        for (long at = 0; at < superblock.FileBytes; at += ZeroBytes)
        {
            bool isBetween = at >= RingLayout.OffsetOfSlot(RingLayout.ShortRecords) &&
                at + ZeroBytes <= superblock.FileBytes - StoreFormat.TrailerBytes;
            if (isAllocated && isBetween && holes.IsHole(at, ZeroBytes))
            {
                continue;
            }

            RandomAccess.Write(
                file.SafeFileHandle, zeros[..(int)Math.Min(ZeroBytes, superblock.FileBytes - at)], at);
            if (at == 0)
            {
                file.Flush(flushToDisk: true);
            }
        }

        file.Flush(flushToDisk: true);
    }

    /// <summary>
    /// Durably writes a state to an erased file, and then the superblocks that make it valid.
    /// </summary>
    public static LogPosition Write(FileStream file, Superblock superblock, MetadataState state)
    {
        using MemoryMapping memory = MemoryMapping.Allocate(MetadataRecord.Bytes);
        LogPosition end = MetadataLog.WriteCheckpoint(
            state, superblock.Layout, memory.Slice(0, MetadataRecord.Bytes),
            (offsetBytes, record) => RandomAccess.Write(file.SafeFileHandle, record.Span, offsetBytes));
        file.Flush(flushToDisk: true);
        byte[] block = new byte[Superblock.Bytes];
        for (int copy = Superblock.Copies - 1; copy >= 0; copy--)
        {
            superblock.Encode(block, copy);
            RandomAccess.Write(file.SafeFileHandle, block, Superblock.OffsetOf(copy, superblock.FileBytes));
            file.Flush(flushToDisk: true);
        }

        return end;
    }
}
