using System.Collections.Concurrent;
using System.Text.RegularExpressions;
using Ublk.Cli;

namespace Ublk.Tests.Unit.Explain;

/// <summary>Finds the commands that texts advise, and gives them to the program's parser.</summary>
internal static partial class AdvisedCommands
{
    /// <summary>The value that words in capitals get. It is a valid number, size, path and id.</summary>
    public const string Filler = "00000000000000000000000000000001";

    private const string Hole = @"\{[^{}\n]*\}";
    private const string Literal = $$"""(?:\$"(?<text>(?:\\.|{{Hole}}|[^"\\\n])*)"|{{Plain}})""";
    private const string Plain = "\"(?<text>(?:\\\\.|[^\"\\\\\\n])*)\"";

    private static readonly ConcurrentDictionary<string, string> s_complaints = new(StringComparer.Ordinal);

    /// <summary>The parser's complaints; empty if there are none. Words in capitals get a value.</summary>
    public static string ComplaintsOf(string command) => s_complaints.GetOrAdd(command, static line =>
        string.Join("; ", Check(Word().Matches(line).Skip(1).Select(word => word.Value.Trim('\'')))));

    /// <summary>Like <see cref="ComplaintsOf"/>, for the words after the program's name.</summary>
    public static IReadOnlyList<string> Check(IEnumerable<string> arguments) =>
        QublkCommand.Instance.Check([.. arguments.Select(word => Capitals().Replace(word, Filler))]);

    /// <summary>The commands in a text. Each ends at a quote or punctuation mark.</summary>
    public static IEnumerable<string> InText(string text) =>
        Command().Matches(text).Select(match => match.Value.TrimEnd());

    /// <summary>The commands in the strings of C# code, with VALUE for whatever is interpolated.</summary>
    public static IEnumerable<string> InCode(string code) => Strings().Matches(code)
        .Select(sum => string.Concat(sum.Groups["text"].Captures.Select(part => part.Value)))
        .SelectMany(text => InText(Holes().Replace(text, "VALUE")));

    // Comments, raw strings and characters are matched only to skip the quotes in them.
    [GeneratedRegex($$"""//.*|"{3}(?s:.*?)"{3}|'\\?.'|{{Literal}}(?:\s*\+\s*{{Literal}})*""")]
    private static partial Regex Strings();

    [GeneratedRegex(@"(?<![\w=/]|\ba |\bthe )qublk [a-z](?:[^'`;,().\\]|\.(?=\w))*")]
    private static partial Regex Command();

    [GeneratedRegex(Hole)]
    private static partial Regex Holes();

    [GeneratedRegex(@"\b[A-Z]{2,}\b")]
    private static partial Regex Capitals();

    [GeneratedRegex("'[^']*'|[^ ]+")]
    private static partial Regex Word();
}
