using System.Buffers.Binary;
using Ublk.Wire.Ids;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The marker that replaces the digest of a corrupt block: zeros, followed by the block's stored checksum.
/// One real digest in 2^96 begins with that many zeros.
/// </summary>
internal static class CorruptDigest
{
    private const int ZeroBytes = Digest.SizeBytes - sizeof(uint);

    /// <summary>Writes the marker.</summary>
    /// <param name="digest">16 bytes.</param>
    /// <param name="kept">The block's stored checksum (<see cref="BlockChecksum"/>).</param>
    public static void Write(Span<byte> digest, uint kept)
    {
        digest[..ZeroBytes].Clear();
        BinaryPrimitives.WriteUInt32BigEndian(digest[ZeroBytes..], kept);
    }

    /// <summary>Whether a digest is this marker.</summary>
    /// <param name="digest">16 bytes.</param>
    /// <param name="kept">The checksum of what was written.</param>
    public static bool Is(ReadOnlySpan<byte> digest, out uint kept)
    {
        kept = BinaryPrimitives.ReadUInt32BigEndian(digest[ZeroBytes..]);
        return digest[..ZeroBytes].IndexOfAnyExcept((byte)0) < 0;
    }
}
