using System.Buffers;
using System.Security.Cryptography;
using Ublk.Replication.Snapshots;

namespace Ublk.ControlPlane.Control;

/// <summary>The digests by which two clusters find the blocks that differ.</summary>
internal static class PieceDigests
{
    /// <summary>The length of one: half of a SHA-256, so that a guest cannot make two blocks equal.</summary>
    public const int Bytes = 16;

    public static int LengthOf(IEnumerable<ByteRange> ranges, int pieceBytes) =>
        DataRanges.Pieces(ranges, pieceBytes).Count() * Bytes;

    /// <summary>Computes one for each piece. That of zeros is zeros.</summary>
    /// <param name="read">Fills a buffer of up to 1 MiB from an offset.</param>
    /// <param name="pieceBytes">A power of two, up to 1 MiB.</param>
    public static async Task ComputeAsync(
        Func<long, Memory<byte>, Task> read, IEnumerable<ByteRange> ranges, int pieceBytes,
        Memory<byte> digests)
    {
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(IFrozenImage.MaxReadBytes);
        foreach ((long offset, long length) in DataRanges.Pieces(ranges, IFrozenImage.MaxReadBytes))
        {
            await read(offset, lent.Memory[..(int)length]);
            for (int at = 0; at < length; at += pieceBytes, digests = digests[Bytes..])
            {
                Compute(lent.Memory.Span[at..Math.Min(at + pieceBytes, (int)length)], digests.Span);
            }
        }
    }

    private static void Compute(ReadOnlySpan<byte> piece, Span<byte> digest)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        hash.Clear();
        if (piece.ContainsAnyExcept((byte)0))
        {
            _ = SHA256.HashData(piece, hash);
        }

        hash[..Bytes].CopyTo(digest);
    }
}
