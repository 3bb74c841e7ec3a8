namespace Ublk.Cli.Top;

/// <summary>Figures in at most <see cref="Width"/> characters, without blanks; '-' for null.</summary>
internal static class TopFigures
{
    public const int Width = 5;

    /// <summary>0.5, 950, 19812, 250k, 1.2M.</summary>
    public static string Count(double? count) => count switch
    {
        null => "-",
        < 10 => $"{count:0.#}",
        < 99_999.5 => $"{count:0}",
        _ => Scaled(count.Value, 1000, ["", "k", "M", "G"]),
    };

    /// <summary>In powers of 1024, as options take them: 512, 4.0K, 77M.</summary>
    public static string Bytes(double? bytes) => bytes switch
    {
        null => "-",
        < 999.5 => $"{bytes:0}",
        _ => Scaled(bytes.Value, 1024, ["", "K", "M", "G", "T", "P"]),
    };

    /// <summary>85us, 1.2ms, 30s.</summary>
    public static string Time(double? seconds) =>
        seconds is null ? "-" : Scaled(seconds.Value * 1e6, 1000, ["us", "ms", "s"]);

    private static string Scaled(double value, int step, ReadOnlySpan<string> units)
    {
        if (value >= 999.5 && units.Length > 1)
        {
            return Scaled(value / step, step, units[1..]);
        }

        return value < 9.95 ? $"{value:0.0}{units[0]}" : $"{value:0}{units[0]}";
    }
}
