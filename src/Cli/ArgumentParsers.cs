using System.CommandLine.Parsing;
using Ublk.Common;

namespace Ublk.Cli;

/// <summary>Reads command-line values that have a unit.</summary>
internal static class ArgumentParsers
{
    /// <summary>Parser of options and arguments that are sizes.</summary>
    public static long Size(ArgumentResult result) => SizeOf(result, result.Tokens[0].Value);

    /// <summary>Parser of a size, or of + and the amount by which the present size grows.</summary>
    public static NewSize SizeOrIncrease(ArgumentResult result) =>
        result.Tokens[0].Value is ['+', .. var more]
            ? new(SizeOf(result, more), IsIncrease: true) : new(Size(result), IsIncrease: false);

    /// <summary>Parser of options that are durations.</summary>
    public static long Duration(ArgumentResult result)
    {
        string text = result.Tokens[0].Value;
        if (!Durations.TryParse(text, out long seconds))
        {
            result.AddError(Durations.AmbiguityOf(text) ??
                $"'{text}' is not a valid duration; write a number with s, m, h, d or w, such as 1h30m");
        }

        return seconds;
    }

    private static long SizeOf(ArgumentResult result, string text)
    {
        if (!Sizes.TryParse(text, out long bytes))
        {
            result.AddError($"'{text}' is not a valid size; write bytes, or a number with K, M, G, T or P, " +
                "which are powers of 1024: 512M, 1.5G, 100GB");
        }

        return bytes;
    }
}
