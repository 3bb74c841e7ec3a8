namespace Ublk.Wire.Blocks;

/// <summary>Sizes in messages, in powers of 1024.</summary>
public static class ByteSize
{
    private const string Prefixes = "KMGTP";

    /// <summary>In the largest unit that fits, with one decimal if needed.</summary>
    public static string Rounded(long bytes)
    {
        (decimal value, int power) = Scale(bytes);
        return power == 0 ? $"{bytes} B" : $"{value:0.#} {Prefixes[power - 1]}iB";
    }

    /// <summary>Adds the bytes if rounding hides some, so that different sizes never read alike.</summary>
    public static string Exact(long bytes)
    {
        (decimal value, int power) = Scale(bytes);
        if (power == 0)
        {
            return $"{bytes} bytes";
        }

        return value * 10 % 1 == 0 ? Rounded(bytes) : $"{Rounded(bytes)} ({bytes} bytes)";
    }

    private static (decimal Value, int Power) Scale(long bytes)
    {
        decimal value = bytes;
        int power = 0;
        while (value >= 1024 && power < Prefixes.Length)
        {
            value /= 1024;
            power++;
        }

        return (value, power);
    }
}
