using System.Buffers;
using System.Buffers.Binary;
using System.Numerics;
using System.Runtime.InteropServices;
using System.Runtime.Intrinsics;
using System.Runtime.Intrinsics.X86;

namespace Ublk.Wire;

/// <summary>
/// CRC32C (Castagnoli) of payloads, as in iSCSI, SCTP and ext4: reflected polynomial 0x82f63b78, with the
/// initial and final value inverted. Each CRC instruction must wait for the previous result, so three
/// stretches are computed in parallel and combined, which reaches memory speed.
/// </summary>
public static class Crc32C
{
    // Length of one stretch. Three cover all but 64 bytes of a 4 KiB block, so they also fit the part of a
    // metadata record that follows its checksum.
    internal const int StretchBytes = 1344;

    // x to the power of (8 × bytes − 33) modulo the polynomial: moves a checksum over that many bytes.
    internal const uint OverOneStretch = 0xc9c8b782, OverTwoStretches = 0x889774e1;

    /// <summary>The checksum.</summary>
    /// <param name="bytes">The payload; an empty one has the checksum 0.</param>
    public static uint Compute(ReadOnlySpan<byte> bytes) => Append(0, bytes);

    /// <summary>The checksum of a segmented payload.</summary>
    public static uint Compute(in ReadOnlySequence<byte> bytes)
    {
        uint checksum = 0;
        foreach (ReadOnlyMemory<byte> piece in bytes)
        {
            checksum = Append(checksum, piece.Span);
        }

        return checksum;
    }

    /// <summary>Extends a checksum with more bytes.</summary>
    /// <param name="checksum">Checksum of the preceding bytes; 0 at the beginning.</param>
    /// <param name="bytes">The next bytes.</param>
    public static uint Append(uint checksum, ReadOnlySpan<byte> bytes)
    {
        uint state = ~checksum;
        if (Sse42.X64.IsSupported && Pclmulqdq.IsSupported)
        {
            while (bytes.Length >= 3 * StretchBytes)
            {
                state = ThreeStretches(state, bytes);
                bytes = bytes[(3 * StretchBytes)..];
            }
        }

        return ~OneByOne(state, bytes);
    }

    /// <summary>
    /// The sequential version: BitOperations uses the CPU instruction if there is one, otherwise a table.
    /// </summary>
    internal static uint OneByOne(uint state, ReadOnlySpan<byte> bytes)
    {
        while (bytes.Length >= sizeof(ulong))
        {
            state = BitOperations.Crc32C(state, BinaryPrimitives.ReadUInt64LittleEndian(bytes));
            bytes = bytes[sizeof(ulong)..];
        }

        foreach (byte value in bytes)
        {
            state = BitOperations.Crc32C(state, value);
        }

        return state;
    }

    private static uint ThreeStretches(uint state, ReadOnlySpan<byte> bytes)
    {
        // Spans of a constant length need no bounds checks in the loop, which would cost a third.
        const int Words = StretchBytes / sizeof(ulong);
        ReadOnlySpan<ulong> words = MemoryMarshal.Cast<byte, ulong>(bytes);
        ReadOnlySpan<ulong> first = words[..Words];
        ReadOnlySpan<ulong> second = words.Slice(Words, Words);
        ReadOnlySpan<ulong> third = words.Slice(2 * Words, Words);
        ulong a = state, b = 0, c = 0;
        for (int i = 0; i < Words; i++)
        {
            a = Sse42.X64.Crc32(a, first[i]);
            b = Sse42.X64.Crc32(b, second[i]);
            c = Sse42.X64.Crc32(c, third[i]);
        }

        return Move((uint)a, OverTwoStretches) ^ Move((uint)b, OverOneStretch) ^ (uint)c;
    }

    // The product of two checksums, brought back to 32 bits by the checksum instruction itself.
    private static uint Move(uint state, uint distance)
    {
        Vector128<ulong> product = Pclmulqdq.CarrylessMultiply(
            Vector128.CreateScalar((ulong)state), Vector128.CreateScalar((ulong)distance), 0);
        return (uint)Sse42.X64.Crc32(0, product.ToScalar());
    }
}
