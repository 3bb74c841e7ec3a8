using System.Text.RegularExpressions;
using Ublk.Cli;
using Ublk.Tests.Unit.Explain;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>A call of the program in a page of the manual.</summary>
/// <param name="Arguments">The words after the program's name, without their quotes.</param>
/// <param name="IsMention">Whether it only names a command or an option, and so may lack the rest.</param>
internal sealed partial record ManualCommand(string[] Arguments, bool IsMention)
{
    private const string AnyValue = "VALUE";

    // A path in the arguments of another program may end in "qublk" too, so the position decides.
    private const string Start = @"(?:^|[|;&({]|\s--|\bcmd:|\bExecStart=|^\S*[$#])\s*";
    private const string Wrapper =
        @"(?:sudo|env|exec|time|watch|if|then|do|until|while|!|\w+=\S*|" +
        @"(?:ssh|timeout|(?:podman|docker) exec)(?: -\S+)* \S+)\s+['""]?";

    private const string Substitution = @"\$\([^()]*\)|\$\{[^}]*\}|\{\{.*?\}\}|<[\w-]+>";
    private const string Piece = $@"{Substitution}|'[^']*'|""[^""]*""|[^\s'""`|;&<>()]";

    /// <summary>Finds the calls in the code blocks and code spans of a page.</summary>
    public static IEnumerable<ManualCommand> In(string page)
    {
        IEnumerable<ManualCommand> blocks =
            from block in CodeBlock().Matches(page)
            from line in block.Groups[1].Value.Replace("\\\n", " ", StringComparison.Ordinal).Split('\n')
            from command in InLine(line, isMention: false)
            select command;
        IEnumerable<ManualCommand> spans =
            from span in CodeSpan().Matches(CodeBlock().Replace(page, ""))
            let line = span.Groups[1].Value.Replace('\n', ' ').Replace(@"\|", "|", StringComparison.Ordinal)
            from command in InLine(line, isMention: true)
            select command;
        return blocks.Concat(spans);
    }

    /// <summary>Why the program would refuse it; empty if it is valid.</summary>
    public IEnumerable<string> Complaints()
    {
        // The parser accepts any command that is followed by --help.
        string[] words = [.. Arguments.Where(word => word is not ("--help" or "...")).Select(Normalize)];
        bool mayBeIncomplete = IsMention || words.Length < Arguments.Length;
        return AdvisedCommands.Check(words)
            .Where(complaint => !IsAboutPlaceholder(complaint, words))
            .Where(complaint => !(mayBeIncomplete && Omission().IsMatch(complaint)));
    }

    /// <inheritdoc/>
    public override string ToString() => $"qublk {string.Join(' ', Arguments)}";

    private static IEnumerable<ManualCommand> InLine(string line, bool isMention)
    {
        foreach (Match name in ProgramName().Matches(line))
        {
            string before = line[..name.Index];
            string rest = line[(name.Index + name.Length)..];
            if (before is [.., '\'' or '"'])
            {
                rest = rest.Split(before[^1])[0];
            }

            string[] words =
                [.. Words().Match(rest).Groups[1].Captures.Select(word => word.Value.Trim('\'', '"'))];
            if (words.Length > 0 && CommandPosition().IsMatch(before))
            {
                yield return new ManualCommand(words, isMention);
            }
            else if (words.Length > 0 && IsVerb(words[0]))
            {
                // It follows an unknown wrapper, or is quoted in a comment or in the program's output.
                yield return new ManualCommand(words, IsMention: true);
            }
        }
    }

    // A placeholder stands for a valid value, but only where the command takes a value.
    private static bool IsAboutPlaceholder(string complaint, string[] words)
    {
        if (complaint.Contains(AdvisedCommands.Filler, StringComparison.Ordinal))
        {
            return !complaint.StartsWith("Unrecognized", StringComparison.Ordinal);
        }

        // Other complaints name only the option, as in "--failover: manual or auto or release".
        return words.Zip(words.Skip(1)).Any(pair =>
            pair.Second == AnyValue && complaint.StartsWith($"{pair.First}:", StringComparison.Ordinal));
    }

    private static bool IsVerb(string word) =>
        QublkCommand.Instance.Root.Subcommands.Any(verb => verb.Name == word);

    // Brackets mark optional words. A template that yields an option counts as the first one that it names.
    private static string Normalize(string word) => TemplateOption().Match(word) is { Success: true } option
        ? option.Groups[1].Value : Placeholder().Replace(word.Trim('[', ']'), AnyValue);

    [GeneratedRegex("^Required | is required")]
    private static partial Regex Omission();

    [GeneratedRegex(@"```[^\n]*\n(?<1>.*?)```", RegexOptions.Singleline)]
    private static partial Regex CodeBlock();

    [GeneratedRegex("`(?<1>[^`]+)`")]
    private static partial Regex CodeSpan();

    [GeneratedRegex(@"(?<![\w.-])qublk(?= )")]
    private static partial Regex ProgramName();

    [GeneratedRegex($@"(?:{Start}(?:{Wrapper})*(?:[\w./]*/)?|\brun\s.*\slocalhost/)$")]
    private static partial Regex CommandPosition();

    // They end at a comment, a redirection or the next command.
    [GeneratedRegex($@"^(?:\s+(?!#|\d>)(?<1>(?:{Piece})+))*")]
    private static partial Regex Words();

    [GeneratedRegex($@"{Substitution}|\$[\w@]+|^[A-Z][A-Z0-9_]*$")]
    private static partial Regex Placeholder();

    [GeneratedRegex(@"^\{\{ *'(?<1>--[\w-]+)'")]
    private static partial Regex TemplateOption();
}
