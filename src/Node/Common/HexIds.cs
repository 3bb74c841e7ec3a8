using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;

namespace Ublk.Node.Common;

/// <summary>Identifiers of 128 bits, and of lives of processes: new ones, and as text.</summary>
internal static class HexIds
{
    private const int IdBytes = 16;

    /// <summary>128 random bits, which nobody chooses twice; not all of them zero.</summary>
    public static UInt128 Next() =>
        BinaryPrimitives.ReadUInt128BigEndian(RandomNumberGenerator.GetBytes(IdBytes)) | 1;

    /// <summary>The same as 32 hexadecimal digits.</summary>
    public static string NextText() => Next().ToString("x32");

    /// <summary>A random number of a process's life: 1 to 2^63 − 1.</summary>
    public static ulong NextNonce() =>
        BinaryPrimitives.ReadUInt64LittleEndian(RandomNumberGenerator.GetBytes(sizeof(ulong))) >> 1 | 1;

    /// <summary>The bits of an identifier.</summary>
    /// <param name="text">32 hexadecimal digits, checked by the caller.</param>
    public static UInt128 Parse(string text) =>
        UInt128.Parse(text, NumberStyles.AllowHexSpecifier, CultureInfo.InvariantCulture);
}
