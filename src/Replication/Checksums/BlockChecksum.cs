using System.Runtime.InteropServices;
using Ublk.Wire;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The checksum that a replica stores for a 4 KiB block: CRC-32C of its bytes, XOR that of 4 KiB of zeros. So
/// a block of zeros has checksum 0, and a shorter block counts as padded with zeros. The checksum is linear:
/// that of a change (old bytes XOR new bytes, with zeros around them) turns the old checksum into the new
/// one. So part of a block can be written without reading the rest, and a corrupt block stays detectably
/// corrupt.
/// </summary>
internal static class BlockChecksum
{
    /// <summary>Bytes of a block.</summary>
    public const int BlockBytes = 4096;

    /// <summary>
    /// The checksum is unknown, so any data matches. One block in 2^32 has this value by chance.
    /// </summary>
    public const uint Unknown = uint.MaxValue;

    private static readonly uint s_ofZeros = Crc32C.Compute(new byte[BlockBytes]);
    private static readonly uint[] s_overOneBlock = TableOverOneBlock();

    /// <summary>The checksum of a block.</summary>
    /// <param name="bytes">Its bytes; a shorter block counts as padded with zeros.</param>
    public static uint Of(ReadOnlySpan<byte> bytes)
    {
        if (!bytes.ContainsAnyExcept((byte)0))
        {
            return 0; // Blocks of zeros are common.
        }

        if (bytes.Length == BlockBytes)
        {
            return Crc32C.Compute(bytes) ^ s_ofZeros;
        }

        Span<byte> block = stackalloc byte[BlockBytes];
        bytes.CopyTo(block);
        block[bytes.Length..].Clear();
        return Crc32C.Compute(block) ^ s_ofZeros;
    }

    /// <summary>
    /// Computes the checksums of whole blocks, and from them the CRC-32C of all their bytes.
    /// </summary>
    public static uint OfEach(ReadOnlySpan<byte> bytes, Span<uint> checksums)
    {
        uint all = 0;
        for (int block = 0; block * BlockBytes < bytes.Length; block++)
        {
            checksums[block] = Of(bytes.Slice(block * BlockBytes, BlockBytes));
            all = OverOneBlock(all) ^ checksums[block] ^ s_ofZeros;
        }

        return all;
    }

    /// <summary>The checksum of a change of a part of a block.</summary>
    /// <param name="old">Old bytes of the part.</param>
    /// <param name="changed">New bytes; empty means zeros.</param>
    /// <param name="start">Start of the part within its block.</param>
    public static uint OfChange(ReadOnlySpan<byte> old, ReadOnlySpan<byte> changed, int start)
    {
        Span<byte> block = stackalloc byte[BlockBytes];
        block.Clear();
        Span<byte> part = block.Slice(start, old.Length);
        old.CopyTo(part);
        if (!changed.IsEmpty)
        {
            Span<ulong> words = MemoryMarshal.Cast<byte, ulong>(part);
            ReadOnlySpan<ulong> with = MemoryMarshal.Cast<byte, ulong>(changed);
            for (int i = 0; i < words.Length; i++)
            {
                words[i] ^= with[i];
            }
        }

        return Crc32C.Compute(block) ^ s_ofZeros;
    }

    // What a CRC contributes to that of its bytes with one more block after them.
    private static uint OverOneBlock(uint crc) =>
        s_overOneBlock[(byte)crc] ^ s_overOneBlock[256 + (byte)(crc >> 8)] ^
        s_overOneBlock[512 + (byte)(crc >> 16)] ^ s_overOneBlock[768 + (crc >> 24)];

    // The function is linear, so the values for single bits give all others.
    private static uint[] TableOverOneBlock()
    {
        uint[] table = new uint[sizeof(uint) * 256];
        byte[] zeros = new byte[BlockBytes];
        for (int at = 0; at < table.Length; at++)
        {
            int value = at % 256, lowest = value & -value;
            table[at] = value == lowest
                ? Crc32C.Append((uint)value << at / 256 * 8, zeros) ^ s_ofZeros
                : table[at - lowest] ^ table[at - value + lowest];
        }

        return table;
    }
}
