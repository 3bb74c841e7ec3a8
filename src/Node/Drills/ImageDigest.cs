using System.Buffers;
using System.Security.Cryptography;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills;

/// <summary>
/// Sums up an image without the engine's help, so that replicas on different hosts can be compared.
/// </summary>
internal static class ImageDigest
{
    private const int PartBytes = 1 << 20;

    /// <summary>SHA-256 of the parts that are not zeros, each with its offset.</summary>
    public static string Of(string image)
    {
        using FileHandle file = FileHandle.Open(image, FileAccess.Read);
        using var hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
        using IMemoryOwner<byte> lent = MemoryPool<byte>.Shared.Rent(PartBytes);
        Span<byte> part = lent.Memory.Span[..PartBytes];
        long length = new FileInfo(image).Length;
        for (long offset = 0; offset < length; offset += PartBytes)
        {
            int count = file.IsHole(offset, PartBytes) ? 0 : file.ReadAt(part, offset);
            if (count < 0)
            {
                throw new IOException($"cannot read {image}: {Errno.Describe(count)}");
            }

            if (part[..count].ContainsAnyExcept((byte)0))
            {
                hash.AppendData(BitConverter.GetBytes(offset));
                hash.AppendData(part[..count]);
            }
        }

        return Convert.ToHexStringLower(hash.GetHashAndReset());
    }
}
