namespace Ublk.Common;

/// <summary>Pieces of sentences.</summary>
internal static class Phrase
{
    /// <summary>1 replica, 2 replicas.</summary>
    public static string Count(long count, string noun) => count == 1 ? $"1 {noun}" : $"{count} {noun}s";

    /// <summary>a; a and b; a, b and c.</summary>
    public static string And(IEnumerable<string> words) => Join(words, "and");

    /// <summary>Like <see cref="And"/>, but of a long list only the first ones: a, b and 40 more.</summary>
    public static string Some(IReadOnlyCollection<string> words, int most = 20) =>
        And(words.Count <= most ? words : words.Take(most).Append($"{words.Count - most} more"));

    /// <summary>a; a or b; a, b or c.</summary>
    public static string Or(IEnumerable<string> words) => Join(words, "or");

    /// <summary>A space and the reason in parentheses; empty if there is no reason.</summary>
    public static string InParentheses(string? reason) =>
        string.IsNullOrWhiteSpace(reason) ? "" : $" ({OneLine(reason)})";

    /// <summary>Collapses line breaks and other white space into single spaces.</summary>
    public static string OneLine(string text) =>
        string.Join(' ', text.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries));

    private static string Join(IEnumerable<string> words, string last)
    {
        List<string> all = [.. words];
        return all.Count switch
        {
            0 => "none",
            1 => all[0],
            _ => $"{string.Join(", ", all.Take(all.Count - 1))} {last} {all[^1]}",
        };
    }
}
