using System.CommandLine;
using System.Text.RegularExpressions;
using Ublk.Cli;
using Ublk.Cli.Help;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The help of every command is complete and readable, and its examples are valid.</summary>
public sealed class HelpTests
{
    private static readonly Command s_root = QublkCommand.Instance.Root;
    private static readonly (string[] Words, Command Command)[] s_all = [.. Walk([], s_root)];

    [Fact]
    public void SummariesAreShortAndDetailsAreSentences() => Assert.All(s_all, one =>
    {
        Assert.Matches("^[A-Z][^.;]{1,69}$", one.Command.Description);
        Assert.EndsWith(".", VerbOf(one.Command)?.Details ?? ".", StringComparison.Ordinal);
    });

    [Fact]
    public async Task WithoutATerminalLinesHaveAtMost80Columns()
    {
        foreach ((string[] words, Command command) in s_all)
        {
            using var said = new StringWriter();
            int code = await QublkCommand.Instance.InvokeAsync(
                [.. words, "--help"], new CommandContext { Output = said, Error = said });
            Assert.Equal((0, HelpPage.Of(command, 80)), (code, said.ToString()));
            Assert.DoesNotContain(said.ToString().Split('\n'), line => line.Length > 80);
        }
    }

    [Theory]
    [InlineData(72)]
    [InlineData(120)]
    public void AnotherWidthChangesOnlyTheLineBreaks(int columns) => Assert.All(s_all, one =>
    {
        string page = HelpPage.Of(one.Command, columns);
        Assert.DoesNotContain(page.Split('\n'), line => line.Length > columns || line.EndsWith(' '));
        Assert.Equal(Unwrapped(HelpPage.Of(one.Command, 80)), Unwrapped(page));
    });

    [Fact]
    public void EverythingIsListedOnceWithItsDescription() => Assert.All(s_all, one =>
    {
        string page = HelpPage.Of(one.Command, 80);
        Assert.All(one.Command.Children.Where(symbol => !symbol.Hidden).Append(CommandRunner.Json), symbol =>
        {
            HelpRow row = HelpRow.Of(symbol);
            Assert.NotEmpty(row.Text);
            Assert.DoesNotMatch(@"default: (\)|System\.)", row.Text);
            Assert.Equal(1, Regex.Count(page, $"\n  {Regex.Escape(row.Term)}(  |\n   )"));
            Assert.Contains(Unwrapped($"{row.Term} {row.Text}"), Unwrapped(page), StringComparison.Ordinal);
        });
    });

    [Fact]
    public void LongListsAreGrouped() => Assert.All(s_all, one =>
    {
        string[] grouped = [.. VerbOf(one.Command)?.Groups.SelectMany(group => group.Names) ?? []];
        string[] commands = [.. one.Command.Subcommands.Select(command => command.Name)];
        string[] names =
        [
            .. commands,
            .. one.Command.Options.Where(option => !option.Recursive && !CommandWait.Owns(option))
                .Select(option => option.Name),
        ];
        Assert.Empty(grouped.Except(names, StringComparer.Ordinal));
        Assert.InRange(names.Length - grouped.Length, 0, 14);
        if (grouped.Length > 0)
        {
            Assert.Empty(commands.Except(grouped, StringComparer.Ordinal));
        }
    });

    [Fact]
    public void EveryVerbWithOptionsHasAnExample() => Assert.All(
        s_all.Where(one => one.Command.Action is not null),
        one => Assert.True(
            VerbOf(one.Command)?.Examples.Any(example =>
                s_root.Parse(WordsOf(example)).CommandResult.Command == one.Command)
            ?? one.Command.Children.All(symbol => symbol is Option { Recursive: true }),
            $"'{string.Join(' ', one.Words)}' needs an example"));

    [Fact]
    public void ExamplesAreAccepted() => Assert.All(s_all, one =>
        Assert.All(VerbOf(one.Command)?.Examples ?? [], example =>
        {
            Assert.Empty(QublkCommand.Instance.Check(WordsOf(example)));
            Assert.Equal(one.Words, WordsOf(example).Take(one.Words.Length), StringComparer.Ordinal);
        }));

    [Theory]
    [InlineData("token create", "up to 30d (default: 1h) --uses <USES>")]
    [InlineData("token create", "with the token (default: 1)")]
    [InlineData("node init", "--address <HOST[:PORT]> (REQUIRED)")]
    [InlineData("volume create", "--failure-domain <prefer|require>")]
    [InlineData("local recover", "Usage: qublk local recover [<DEVICE>...] [options]")]
    [InlineData("job", "Usage: qublk job <ID> [options] qublk job [command] [options]")]
    public void ValuesAndDefaultsAreShown(string verb, string text) => Assert.Contains(
        text, Unwrapped(HelpPage.Of(s_root.Parse(verb).CommandResult.Command, 80)), StringComparison.Ordinal);

    private static Verb? VerbOf(Command command) => command == s_root ? RootHelp.Describe() : command as Verb;

    private static string[] WordsOf(string example) =>
        [.. example.Split(' ').TakeWhile(word => word is not ("<" or ">"))];

    private static string Unwrapped(string text) =>
        string.Join(' ', text.Split([' ', '\n', '\\'], StringSplitOptions.RemoveEmptyEntries));

    private static IEnumerable<(string[] Words, Command Command)> Walk(string[] words, Command command) =>
        command.Subcommands.SelectMany(one => Walk([.. words, one.Name], one)).Prepend((words, command));
}
