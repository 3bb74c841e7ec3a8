using System.CommandLine;
using System.CommandLine.Completions;
using System.CommandLine.Parsing;
using System.Text.RegularExpressions;
using Ublk.Common;

namespace Ublk.Cli;

/// <summary>
/// Makes sense of a command line that the parser refuses: it accepts the habits of other tools, and suggests
/// a word for a typo. The habits are no aliases, which the help and the completion would list.
/// </summary>
internal static partial class TypedLine
{
    // In each row, any word stands for the one that a group of commands has.
    private static readonly string[][] s_synonyms =
    [
        ["list", "ls"], ["delete", "remove", "rm", "del"], ["show", "inspect", "describe", "info"],
    ];

    /// <summary>Parses a command line. A valid one is never changed.</summary>
    public static ParseResult Parse(RootCommand root, string[] arguments)
    {
        arguments = arguments switch
        {
            ["help", .. var topic] => [.. topic, "--help"],
            ["version"] => ["--version"],
            _ => arguments,
        };
        ParseResult parse = root.Parse(arguments);
        foreach (Func<ParseResult, string[], string[]> mend in
            (Func<ParseResult, string[], string[]>[])[WithOwnCommand, WithoutFileOption, WithOwnValues])
        {
            string[] mended = mend(parse, arguments);
            if (!mended.SequenceEqual(arguments, StringComparer.Ordinal))
            {
                (arguments, parse) = (mended, root.Parse(mended));
            }
        }

        return parse;
    }

    /// <summary>Why a command line is refused; empty if it is valid.</summary>
    public static List<string> ComplaintsOf(ParseResult parse)
    {
        Command command = parse.CommandResult.Command;
        if (UnknownCommand(parse) is { } verb &&
            (command.Arguments.Count == 0 || Spelling.Suggest(verb, VerbsOf(command)) is not null))
        {
            return [Spelling.WithSuggestion($"there is no command '{verb}'", verb, VerbsOf(command))];
        }

        if (UnknownOption(parse) is { } unknown)
        {
            string complaint = $"there is no option '{unknown}'";
            return [Spelling.WithSuggestion(complaint, unknown.Split('=')[0], OptionsOf(command))];
        }

        return [.. parse.Errors.Select(error => error.SymbolResult is { Tokens: [var value] } result
            ? Spelling.WithSuggestion(TextOf(error), value.Value, ValuesOf(result)) : TextOf(error))];
    }

    // The parser names the type of .NET that it has expected.
    private static string TextOf(ParseError error) =>
        NumberType().Replace(error.Message.TrimEnd('.'), "as a whole number");

    [GeneratedRegex(@"as expected type '[^']*Int\d+\]?'", RegexOptions.None, matchTimeoutMilliseconds: 1000)]
    private static partial Regex NumberType();

    private static string[] WithOwnCommand(ParseResult parse, string[] arguments)
    {
        if (UnknownCommand(parse) is not { } typed)
        {
            return arguments;
        }

        string[] meant = Array.Find(s_synonyms, row => row.Contains(typed.ToLowerInvariant())) ?? [];
        int at = Array.IndexOf(arguments, typed);
        return at >= 0 && VerbsOf(parse.CommandResult.Command).FirstOrDefault(
            one => meant.Contains(one)) is { } own
            ? [.. arguments[..at], own, .. arguments[(at + 1)..]] : arguments;
    }

    // As in 'kubectl apply -f FILE'.
    private static string[] WithoutFileOption(ParseResult parse, string[] arguments) =>
        parse.CommandResult.Command.Name == "apply" &&
        UnknownOption(parse) is ("-f" or "--file" or "--filename") and { } option
            ? Array.FindAll(arguments, word => word != option) : arguments;

    // AUTO is auto, and false is off.
    private static string[] WithOwnValues(ParseResult parse, string[] arguments)
    {
        string[] mended = [.. arguments];
        foreach (OptionResult result in parse.Errors.Select(error => OptionOf(error.SymbolResult))
            .OfType<OptionResult>())
        {
            string name = result.Option.Name;
            for (int at = 0; at < mended.Length; at++)
            {
                if (at > 0 && mended[at - 1] == name)
                {
                    mended[at] = OwnValue(result, mended[at]);
                }
                else if (mended[at].StartsWith($"{name}=", StringComparison.Ordinal))
                {
                    mended[at] = $"{name}={OwnValue(result, mended[at][(name.Length + 1)..])}";
                }
            }
        }

        return mended;
    }

    private static string OwnValue(OptionResult result, string typed) => ValuesOf(result).FirstOrDefault(
        word => word.Equals(typed, StringComparison.OrdinalIgnoreCase) ||
            (Spelling.TruthOf(typed) is { } truth && truth == Spelling.TruthOf(word))) ?? typed;

    // A group such as 'job' takes a word that is none of its commands as its argument.
    private static string? UnknownCommand(ParseResult parse)
    {
        if (parse.Errors.Count == 0 || parse.CommandResult.Command.Subcommands.Count == 0)
        {
            return null;
        }

        string? word = parse.CommandResult.Children.OfType<ArgumentResult>().SelectMany(one => one.Tokens)
            .Select(token => token.Value).Concat(parse.UnmatchedTokens).FirstOrDefault();
        return word is null or ['-', ..] ? null : word;
    }

    // The parser hands an option that it does not know to an argument that takes several values.
    private static string? UnknownOption(ParseResult parse) => parse.Tokens
        .TakeWhile(token => token.Type != TokenType.DoubleDash)
        .Where(token => token.Type == TokenType.Argument)
        .Select(token => token.Value)
        .FirstOrDefault(text => text.Length > 1 && text[0] == '-' && !char.IsAsciiDigit(text[1]));

    private static OptionResult? OptionOf(SymbolResult? result) =>
        result as OptionResult ?? result?.Parent as OptionResult;

    private static IEnumerable<string> VerbsOf(Command command) =>
        command.Subcommands.Where(verb => !verb.Hidden).Select(verb => verb.Name);

    private static IEnumerable<string> OptionsOf(Command command, bool isParent = false) => command.Options
        .Where(option => !option.Hidden && (option.Recursive || !isParent)).Select(option => option.Name)
        .Concat(command.Parents.OfType<Command>().SelectMany(parent => OptionsOf(parent, isParent: true)));

    private static IEnumerable<string> ValuesOf(SymbolResult result)
    {
        Symbol? symbol = (Symbol?)OptionOf(result)?.Option ?? (result as ArgumentResult)?.Argument;
        return symbol?.GetCompletions(CompletionContext.Empty).Select(item => item.Label) ?? [];
    }
}
