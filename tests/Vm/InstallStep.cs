using System.Text.RegularExpressions;

namespace Ublk.Tests.Vm;

/// <summary>
/// A block of commands in a page of the manual. A first line such as "# on beta and gamma" says where they
/// are typed, and "; repeat until ..." after it that they may be needed more than once. A block of text that
/// follows is what they print. There, "..." stands for any text and TOKEN for the token.
/// </summary>
/// <param name="Section">The heading above it.</param>
/// <param name="Remark">Its first line if that is a comment; otherwise empty.</param>
/// <param name="Commands">The commands, each with its continuation lines.</param>
/// <param name="Output">What the page shows as their output; null if it shows none.</param>
internal sealed partial record InstallStep(string Section, string Remark, string[] Commands, string? Output)
{
    public const string Token = "TOKEN";

    public bool IsRepeated => Remark.Contains("repeat until", StringComparison.Ordinal);

    /// <summary>All blocks of commands in a page, in order.</summary>
    public static IEnumerable<InstallStep> Read(string page)
    {
        string section = "";
        foreach (Match part in HeadingOrBlock().Matches(page))
        {
            if (part.Groups["heading"].Success)
            {
                section = part.Groups["heading"].Value;
                continue;
            }

            yield return new InstallStep(
                section, part.Groups["remark"].Value,
                [.. part.Groups["command"].Captures.Select(c => c.Value)],
                part.Groups["output"].Success ? part.Groups["output"].Value : null);
        }
    }

    public bool IsFor(string host) =>
        Remark.Length == 0 || Remark.Split(' ', ';').Intersect([host, "every"], StringComparer.Ordinal).Any();

    /// <summary>Compares the real output with the page's. The widths of columns may differ.</summary>
    public Match Compare(string output)
    {
        string pattern = string.Concat(Lines(Output ?? "...").Select(line => line == "...\n"
            ? @"(?:.*\n)*"
            : Regex.Escape(line).Replace(@"\.\.\.", ".*", StringComparison.Ordinal)
                .Replace(Token, $@"(?<{Token}>\S+)", StringComparison.Ordinal)));
        return Regex.Match(
            string.Concat(Lines(output)), $@"\A{pattern}\z", RegexOptions.None, TimeSpan.FromMinutes(1));
    }

    private static IEnumerable<string> Lines(string text) => text.Split('\n')
        .Select(line => string.Join(' ', line.Split([' ', '\t'], StringSplitOptions.RemoveEmptyEntries)))
        .Where(line => line.Length > 0).Select(line => line + "\n");

    [GeneratedRegex(
        @"^\#+\ (?<heading>.+)$ |
          ^```sh\n (?:(?<remark>\#.*)\n)?
          (?:(?!```)(?<command>(?:.*\\\n)*.+)\n)+ ```\n
          (?:\n```text\n (?<output>(?:.*\n)*?) ```\n)?",
        RegexOptions.Multiline | RegexOptions.IgnorePatternWhitespace | RegexOptions.ExplicitCapture, 60_000)]
    private static partial Regex HeadingOrBlock();
}
