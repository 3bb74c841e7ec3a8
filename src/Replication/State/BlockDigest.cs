using System.IO.Hashing;
using Ublk.Wire.Messages;

namespace Ublk.Replication.State;

/// <summary>The XxHash128 digests that replicas compare instead of the data.</summary>
internal static class BlockDigest
{
    private static readonly byte[] s_ofZeros = XxHash128.Hash(new byte[MessageLimits.CopyBlockBytes]);

    /// <summary>Computes a digest. Blocks of zeros are common, so their digest is precomputed.</summary>
    /// <param name="bytes">The data: a block of 4 KiB, or more.</param>
    /// <param name="digest">Where it goes, 16 bytes.</param>
    public static void Put(ReadOnlySpan<byte> bytes, Span<byte> digest)
    {
        if (bytes.Length == MessageLimits.CopyBlockBytes && !bytes.ContainsAnyExcept((byte)0))
        {
            s_ofZeros.CopyTo(digest);
        }
        else
        {
            XxHash128.Hash(bytes, digest);
        }
    }
}
