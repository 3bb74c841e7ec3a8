using System.Buffers;
using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Ublk.Backups;

/// <summary>The SHA-256 of a chunk's plain bytes; in an encrypted repository, their HMAC.</summary>
internal readonly record struct ChunkName(UInt128 High, UInt128 Low)
{
    /// <summary>The length of its text.</summary>
    public const int Digits = 2 * SHA256.HashSizeInBytes;

    private static readonly SearchValues<char> s_digits = SearchValues.Create("0123456789abcdef");

    /// <summary>The name of some bytes.</summary>
    public static ChunkName Of(ReadOnlySpan<byte> plain, NamingKey? key)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        if (key is null)
        {
            _ = SHA256.HashData(plain, hash);
        }
        else
        {
            _ = HMACSHA256.HashData(key.Bytes, plain, hash);
        }

        return From(hash);
    }

    /// <summary>Reads the form of <see cref="ToString"/>.</summary>
    public static bool TryParse(ReadOnlySpan<char> text, out ChunkName name)
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        bool isName = text.Length == Digits && !text.ContainsAnyExcept(s_digits) &&
            Convert.FromHexString(text, hash, out _, out _) == OperationStatus.Done;
        name = isName ? From(hash) : default;
        return isName;
    }

    /// <summary>64 hexadecimal digits, as sha256sum prints them.</summary>
    public override string ToString()
    {
        Span<byte> hash = stackalloc byte[SHA256.HashSizeInBytes];
        BinaryPrimitives.WriteUInt128BigEndian(hash, High);
        BinaryPrimitives.WriteUInt128BigEndian(hash[16..], Low);
        return Convert.ToHexStringLower(hash);
    }

    private static ChunkName From(ReadOnlySpan<byte> hash) =>
        new(BinaryPrimitives.ReadUInt128BigEndian(hash), BinaryPrimitives.ReadUInt128BigEndian(hash[16..]));
}
