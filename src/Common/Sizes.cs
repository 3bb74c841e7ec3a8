using System.Globalization;
using Ublk.Wire.Blocks;

namespace Ublk.Common;

/// <summary>
/// Sizes as people write them: 512, 64K, 100GB, 1.5T, "1 GiB"; powers of 1024, whatever the unit is called.
/// </summary>
internal static class Sizes
{
    private const string Suffixes = "KMGTP";
    private const int Block = 4096;

    /// <summary>
    /// Parses a size in bytes; false if it is invalid, below 1 or too large. A fraction of a unit that does
    /// not give a whole number of bytes is rounded up to a multiple of 4 KiB.
    /// </summary>
    public static bool TryParse(string text, out long bytes)
    {
        bytes = 0;
        string number = text.Trim().ToUpperInvariant();
        number = number.EndsWith('B') ? number[..^1] : number;
        bool isBinary = number.EndsWith('I');
        number = isBinary ? number[..^1] : number;
        int power = number.Length == 0 ? 0 : Suffixes.IndexOf(number[^1], StringComparison.Ordinal) + 1;
        number = power > 0 ? number[..^1].TrimEnd() : number.TrimEnd();
        if ((isBinary && power == 0) || !decimal.TryParse(
            number, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture, out decimal value) ||
            value > long.MaxValue)
        {
            return false;
        }

        for (int i = 0; i < power && value <= long.MaxValue; i++)
        {
            value *= 1024;
        }

        if (power > 0 && value != decimal.Truncate(value))
        {
            value = decimal.Ceiling(value / Block) * Block;
        }

        if (value < 1 || value > long.MaxValue || value != decimal.Truncate(value))
        {
            return false;
        }

        bytes = (long)value;
        return true;
    }

    /// <summary>Both readings of a rate whose unit is usual for bits; null for other texts.</summary>
    public static string? AmbiguityOfRate(string text) =>
        text.Trim().Replace("/s", "", StringComparison.Ordinal) is [.., 'k' or 'K' or 'M' or 'G', 'b']
            ? $"the b in '{text}' can mean bits or bytes; write B for bytes, and divide bits by 8" : null;

    /// <summary>Formats a size in the largest unit that fits, with one decimal if needed.</summary>
    public static string Format(long bytes) => ByteSize.Rounded(bytes);
}
