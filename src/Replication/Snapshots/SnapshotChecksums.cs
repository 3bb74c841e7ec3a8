using System.Buffers.Binary;
using System.Security.Cryptography;
using Ublk.Replication.Checksums;
using Ublk.Uring.Native;

namespace Ublk.Replication.Snapshots;

/// <summary>
/// The checksums of a kept snapshot, in a sparse file beside its versions (docs/internals/disk-format.md,
/// "Snapshots"). All calls block.
/// </summary>
internal static class SnapshotChecksums
{
    private const int Block = BlockChecksum.BlockBytes;

    public static string PathOf(string versionsPath) => Path.ChangeExtension(versionsPath, "sums");

    public static long LengthOf(long imageBytes) => (imageBytes + Block - 1) / Block * sizeof(uint);

    /// <summary>Stores the checksums of up to 1 MiB that begin with a block. Returns 0 or −errno.</summary>
    public static int Write(FileHandle sums, long offsetBytes, ReadOnlySpan<byte> bytes)
    {
        Span<byte> made = stackalloc byte[(int)LengthOf(bytes.Length)];
        for (int at = 0; at < bytes.Length; at += Block)
        {
            BinaryPrimitives.WriteUInt32LittleEndian(
                made[(int)LengthOf(at)..], BlockChecksum.Of(bytes[at..Math.Min(at + Block, bytes.Length)]));
        }

        int result = sums.WriteAt(made, LengthOf(offsetBytes));
        if (result == made.Length)
        {
            return 0;
        }

        return result < 0 ? result : -Errno.ENOSPC;
    }

    /// <summary>The stored checksums, without the pages of 4 KiB that have only those of zeros.</summary>
    /// <returns>Each page with its offset in the file; it is valid until the next one.</returns>
    public static IEnumerable<(long OffsetBytes, ReadOnlyMemory<byte> Bytes)> Pages(
        FileHandle sums, long imageBytes)
    {
        byte[] page = new byte[Block];
        foreach ((long offset, long length) in
            DataRanges.Pieces(DataRanges.Stored(sums, [new(0, LengthOf(imageBytes))]), Block))
        {
            Memory<byte> bytes = page.AsMemory(0, (int)length);
            if (sums.ReadAt(bytes.Span, offset) != length)
            {
                throw new SnapshotException("the checksums of the snapshot cannot be read");
            }

            if (bytes.Span.ContainsAnyExcept((byte)0))
            {
                yield return (offset, bytes);
            }
        }
    }

    /// <summary>The ranges of an image outside which all checksums are there, and those of zeros.</summary>
    public static List<ByteRange> MayHaveData(FileHandle sums, long imageBytes)
    {
        const int Scale = Block / sizeof(uint);
        List<ByteRange> stored = DataRanges.Stored(sums, [new(0, LengthOf(imageBytes))]);
        return sums.ReadAt(stackalloc byte[1], LengthOf(imageBytes) - 1) == 1
            ? stored.ConvertAll(range => new ByteRange(range.OffsetBytes * Scale, range.LengthBytes * Scale))
            : [new(0, imageBytes)];
    }

    /// <summary>The first 128 bits of the SHA-256 of the pages, each after its offset.</summary>
    public static string DigestOf(FileHandle sums, long imageBytes)
    {
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        Span<byte> number = stackalloc byte[sizeof(long)];
        foreach ((long offset, ReadOnlyMemory<byte> bytes) in Pages(sums, imageBytes))
        {
            BinaryPrimitives.WriteInt64LittleEndian(number, offset);
            hash.AppendData(number);
            hash.AppendData(bytes.Span);
        }

        return Convert.ToHexStringLower(hash.GetHashAndReset().AsSpan(0, 16));
    }

    /// <summary>The offset of the first block that fails its checksum, or has none; else null.</summary>
    /// <param name="range">It begins with a block, and is not much longer than 1 MiB.</param>
    /// <param name="bytes">The range's bytes; empty for zeros.</param>
    public static long? FindDamage(FileHandle sums, ByteRange range, ReadOnlySpan<byte> bytes)
    {
        Span<byte> kept = stackalloc byte[(int)LengthOf(range.LengthBytes)];
        int length = sums.ReadAt(kept, LengthOf(range.OffsetBytes));
        for (int at = 0; at < range.LengthBytes; at += Block)
        {
            uint found = bytes.IsEmpty ? 0 : BlockChecksum.Of(bytes[at..Math.Min(at + Block, bytes.Length)]);
            if (length < kept.Length ||
                found != BinaryPrimitives.ReadUInt32LittleEndian(kept[(int)LengthOf(at)..]))
            {
                return range.OffsetBytes + at;
            }
        }

        return null;
    }
}
