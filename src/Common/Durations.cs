using System.Globalization;
using System.Text.RegularExpressions;

namespace Ublk.Common;

/// <summary>Durations as people write them: 90s, 15 min, 1h30m, 7d, 2w.</summary>
internal static partial class Durations
{
    /// <summary>Parses a duration; false if it is invalid, below 1 s or too long.</summary>
    public static bool TryParse(string text, out long seconds)
    {
        decimal value = SecondsOf(text) ?? 0;
        bool isWhole = value is >= 1 and <= long.MaxValue && value == decimal.Truncate(value);
        seconds = isWhole ? (long)value : 0;
        return isWhole;
    }

    /// <summary>Parses a duration that may have fractions of a second; null if it is invalid.</summary>
    public static decimal? SecondsOf(string text)
    {
        Match match = Parts().Match(text);
        (decimal seconds, decimal lastUnit) = (0, decimal.MaxValue);
        foreach ((Capture count, Capture word) in
            match.Groups["count"].Captures.Zip<Capture, Capture>(match.Groups["unit"].Captures))
        {
            // Units go from large to small, so that 1m30m is taken for the slip that it is.
            if (UnitOf(word.Value) is not { } unit || unit >= lastUnit ||
                !decimal.TryParse(
                    count.Value, NumberStyles.AllowDecimalPoint, CultureInfo.InvariantCulture,
                    out decimal number) ||
                number > long.MaxValue)
            {
                return null;
            }

            (seconds, lastUnit) = (seconds + (number * unit), unit);
        }

        return match.Success && AmbiguityOf(text) is null ? seconds : null;
    }

    /// <summary>Both readings of a duration that systemd would read as months; otherwise null.</summary>
    public static string? AmbiguityOf(string? text)
    {
        Match match = Parts().Match(text ?? "");
        return match.Success && match.Groups["unit"].Captures[0].Value == "M"
            ? $"the M in '{text}' can mean minutes or months; write m for minutes, or 30d for a month" : null;
    }

    /// <summary>Formats a duration in a suitable unit.</summary>
    public static string Format(long seconds) => seconds switch
    {
        < 120 => $"{seconds} s",
        < 2 * 3600 => $"{seconds / 60} min",
        < 2 * 86_400 => $"{seconds / 3600} h",
        _ => $"{seconds / 86_400} days",
    };

    private static decimal? UnitOf(string word) => word.ToLowerInvariant() switch
    {
        "ms" => 0.001m,
        "s" or "sec" or "secs" or "second" or "seconds" => 1,
        "m" or "min" or "mins" or "minute" or "minutes" => 60,
        "h" or "hr" or "hrs" or "hour" or "hours" => 3600,
        "d" or "day" or "days" => 86_400,
        "w" or "week" or "weeks" => 7 * 86_400,
        _ => null,
    };

    [GeneratedRegex(@"^\s*((?<count>[0-9.]+)\s*(?<unit>[a-zA-Z]+)\s*)+$", RegexOptions.ExplicitCapture,
        matchTimeoutMilliseconds: Timeout.Infinite)]
    private static partial Regex Parts();
}
