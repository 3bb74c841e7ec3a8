using System.CommandLine;
using System.Text;

namespace Ublk.Cli.Help;

/// <summary>
/// Lays out the help of one command. eng/package.d/manual.awk reads this layout: only headings begin in the
/// first column, entries are indented by two spaces, and their further lines by more.
/// </summary>
internal sealed class HelpPage
{
    private const string Indent = "  ";
    private const int HangingColumn = 6;

    private readonly StringBuilder _text = new();
    private readonly Command _command;
    private readonly Verb? _verb;
    private readonly int _columns;

    private HelpPage(Command command, int columns)
    {
        _command = command;
        _verb = command is RootCommand ? RootHelp.Describe() : command as Verb;
        _columns = columns;
    }

    public static string Of(Command command, int columns)
    {
        var page = new HelpPage(command, columns);
        page.WriteDescription();
        page.WriteUsage();
        page.WriteExamples();
        page.WriteLists([new("Arguments", [.. command.Arguments])]);
        page.WriteLists([.. page.Grouped("Commands", [.. command.Subcommands])]);
        page.WriteOptions();
        return page._text.ToString();
    }

    // The commands from the root to this one.
    private static Command[] PathTo(Command command) =>
        command.Parents.FirstOrDefault() is Command parent ? [.. PathTo(parent), command] : [command];

    private void WriteDescription()
    {
        WriteHeading("Description");
        WriteWrapped(Indent, $"{_command.Description}.".Split(' '), Indent.Length);
        if (_verb?.Details is { } details)
        {
            _text.Append('\n');
            WriteWrapped(Indent, details.Split(' '), Indent.Length);
        }
    }

    private void WriteUsage()
    {
        string[] words = ["qublk", .. PathTo(_command).Skip(1).Select(command => command.Name)];
        WriteHeading("Usage");
        if (_command.Action is not null)
        {
            WriteWrapped(
                Indent, [.. words, .. _command.Arguments.Select(UsageOf), "[options]"], HangingColumn);
        }

        if (_command.Subcommands.Count > 0)
        {
            WriteWrapped(Indent, [.. words, "[command]", "[options]"], HangingColumn);
        }
    }

    // An argument beside subcommands is optional for the parser only so that a subcommand can take its place.
    private string UsageOf(Argument argument)
    {
        string usage = $"<{argument.Name}>{(argument.Arity.MaximumNumberOfValues > 1 ? "..." : "")}";
        bool isOptional = argument.Arity.MinimumNumberOfValues == 0 && _command.Subcommands.Count == 0;
        return isOptional ? $"[{usage}]" : usage;
    }

    private void WriteExamples()
    {
        if (_verb is not { Examples.Count: > 0 })
        {
            return;
        }

        WriteHeading("Examples");
        foreach (string example in _verb.Examples)
        {
            // An option stays on one line with its value.
            string[] parts = $"qublk {example}".Split(" --");
            WriteWrapped(
                Indent, [parts[0], .. parts.Skip(1).Select(part => $"--{part}")], HangingColumn, " \\");
        }
    }

    private void WriteOptions()
    {
        Option[] waiting = [.. _command.Options.Where(CommandWait.Owns)];
        Option[] common =
        [
            .. Enumerable.Reverse(PathTo(_command)).SelectMany(command => command.Options)
                .Where(option => option.Recursive || _command is RootCommand).Distinct(),
        ];
        WriteLists(
        [
            .. Grouped("Options", [.. _command.Options.Except(waiting).Except(common)]),
            new("Waiting options", waiting),
            new("Common options", common),
        ]);
    }

    // The symbols that are in no group come first.
    private IEnumerable<Section> Grouped(string kind, Symbol[] symbols)
    {
        Section[] groups =
        [
            .. (_verb?.Groups ?? []).Select(group => new Section(
                $"{group.Topic} {kind.ToLowerInvariant()}",
                [.. group.Names.SelectMany(name => symbols.Where(symbol => symbol.Name == name))])),
        ];
        return groups.Prepend(new(kind, [.. symbols.Except(groups.SelectMany(group => group.Symbols))]));
    }

    // All texts begin in one column. A term that is too long for it gets a line of its own.
    private void WriteLists(Section[] sections)
    {
        int column = sections.SelectMany(section => section.Symbols)
            .Select(symbol => HelpRow.Of(symbol).Term.Length + (2 * Indent.Length))
            .Where(width => width <= _columns / 3).DefaultIfEmpty(HangingColumn).Max();
        foreach (Section section in sections)
        {
            HelpRow[] rows = [.. section.Symbols.Where(symbol => !symbol.Hidden).Select(HelpRow.Of)];
            if (rows.Length > 0)
            {
                WriteHeading(section.Title);
            }

            foreach (HelpRow row in rows)
            {
                string start = Indent + row.Term;
                if (start.Length + Indent.Length > column)
                {
                    _text.Append(start).Append('\n');
                    start = "";
                }

                WriteWrapped(start.PadRight(column), row.Text.Split(' '), column);
            }
        }
    }

    private void WriteHeading(string title) =>
        _text.Append(_text.Length == 0 ? "" : "\n").Append(title).Append(":\n");

    private void WriteWrapped(string start, string[] words, int nextColumn, string continuation = "")
    {
        string line = start + words[0];
        foreach (string word in words.Skip(1))
        {
            if (line.Length + 1 + word.Length + continuation.Length > _columns)
            {
                _text.Append(line).Append(continuation).Append('\n');
                line = new string(' ', nextColumn) + word;
            }
            else
            {
                line += $" {word}";
            }
        }

        _text.Append(line).Append('\n');
    }

    private sealed record Section(string Title, IReadOnlyList<Symbol> Symbols);
}
