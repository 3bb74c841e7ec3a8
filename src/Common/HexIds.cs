using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;

namespace Ublk.Common;

/// <summary>Generates, formats and parses 128-bit identifiers; generates process nonces.</summary>
internal static class HexIds
{
    private const int IdBytes = 16;

    /// <summary>Gives a number of random bytes. The simulator replaces it, so that a seed repeats.</summary>
    public static Func<int, byte[]> Source { get; set; } = RandomNumberGenerator.GetBytes;

    /// <summary>A random, nonzero 128-bit identifier, unique in practice.</summary>
    public static UInt128 Next() =>
        BinaryPrimitives.ReadUInt128BigEndian(Source(IdBytes)) | 1;

    /// <summary>A new identifier as 32 hexadecimal digits.</summary>
    public static string NextText() => Next().ToString("x32");

    /// <summary>A random number that identifies one run of a process: 1 to 2^63 − 1.</summary>
    public static ulong NextNonce() =>
        BinaryPrimitives.ReadUInt64LittleEndian(Source(sizeof(ulong))) >> 1 | 1;

    /// <summary>Parses an identifier.</summary>
    /// <param name="text">32 hexadecimal digits, checked by the caller.</param>
    public static UInt128 Parse(string text) =>
        UInt128.Parse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
}
