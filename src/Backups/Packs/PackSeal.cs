using System.Buffers.Binary;
using System.IO.Hashing;

namespace Ublk.Backups.Packs;

/// <summary>
/// Lets a pack be checked without a key or an index: its name has its size, and its end has a checksum.
/// Readers need neither, so the packs of release 0.5, which lack both, have the same format.
/// </summary>
internal static class PackSeal
{
    public const int Bytes = 16;

    // "sealed01" in ASCII.
    private const ulong Mark = 0x7365616c65643031;
    private const int SizeBits = 32, MarkBits = 64;

    /// <param name="hash">The hash of the pack's blobs, of which the first 160 bits stay.</param>
    /// <param name="sizeBytes">The pack's size, with its seal.</param>
    public static ChunkName NameOf(ChunkName hash, int sizeBytes)
    {
        UInt128 kept = hash.Low >> (MarkBits + SizeBits) << (MarkBits + SizeBits);
        return hash with { Low = kept | ((UInt128)Mark << SizeBits) | (uint)sizeBytes };
    }

    /// <summary>The size that a pack must have; null if it has no seal.</summary>
    public static int? SizeOf(ChunkName name) => (ulong)(name.Low >> SizeBits) == Mark ? (int)name.Low : null;

    /// <summary>Fills the last bytes of a pack.</summary>
    public static void Write(ChunkName name, Span<byte> pack) =>
        BinaryPrimitives.WriteUInt128BigEndian(pack[^Bytes..], SumOf(name, pack));

    public static bool IsWhole(ChunkName name, ReadOnlySpan<byte> pack) =>
        pack.Length == SizeOf(name) && pack.Length >= Bytes &&
        BinaryPrimitives.ReadUInt128BigEndian(pack[^Bytes..]) == SumOf(name, pack);

    // With the name as its seed, another pack of the same size does not pass.
    private static UInt128 SumOf(ChunkName name, ReadOnlySpan<byte> pack) =>
        XxHash128.HashToUInt128(pack[..^Bytes], seed: (long)(name.High >> 64));
}
