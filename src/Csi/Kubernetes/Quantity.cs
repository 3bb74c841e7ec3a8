using System.Globalization;

namespace Ublk.Csi.Kubernetes;

/// <summary>Sizes as Kubernetes writes them, such as 10Gi, 1.5G or 1e9.</summary>
internal static class Quantity
{
    private const string Prefixes = "KMGTPE";

    /// <summary>Rounded up to whole bytes; 0 for none, and the largest number for more than that.</summary>
    public static long Bytes(Resources? resources)
    {
        string text = resources?.Storage ?? "0", number = text.TrimEnd("numkiKMGTPE".ToCharArray());
        double factor = text[number.Length..] switch
        {
            "" => 1, "m" => 1e-3, "u" => 1e-6, "n" => 1e-9,
            [var prefix, 'i'] => Math.Pow(1024, Prefixes.IndexOf(prefix) + 1),
            var unit => Math.Pow(1000, Prefixes.IndexOf(char.ToUpperInvariant(unit[0])) + 1),
        };
        double bytes = double.Parse(number, CultureInfo.InvariantCulture) * factor;

        // The rounding takes away the error of a binary fraction, as in 1.1G.
        return (long)Math.Ceiling(Math.Round(bytes, 3));
    }

    public static string Of(long bytes)
    {
        int power = Math.Min(Prefixes.Length, bytes == 0 ? 0 : (int)long.TrailingZeroCount(bytes) / 10);
        return power == 0 ? $"{bytes}" : $"{bytes >> (10 * power)}{Prefixes[power - 1]}i";
    }
}
