using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Explain;

/// <summary>The parser accepts every command that a message advises.</summary>
public sealed class AdvisedCommandTests
{
    // These say which verb does something, as help texts do; nobody is asked to type them as they are.
    private static readonly (string File, string Verb)[] s_mentions =
    [
        ("AttachOptions.cs", "qublk local mirror"), ("ExportCommand.cs", "qublk replica format"),
        ("LocalCommands.cs", "qublk replica format"), ("ServeCommand.cs", "qublk node init"),
        ("ServeCommand.cs", "qublk node join"),
    ];

    // ExplanationRules checks the commands of findings, with their real values.
    [Fact]
    public void InMessages() => AssertAccepted(
        from file in Repository.Files
        where file.StartsWith("src/", StringComparison.Ordinal) && Path.GetExtension(file) == ".cs" &&
            Path.GetFileName(file) != "OperatorCommand.cs"
        from command in AdvisedCommands.InCode(File.ReadAllText(Repository.Full(file)))
        where !s_mentions.Contains((Path.GetFileName(file), command))
        select (file, command));

    [Fact]
    public void OnTheTroubleshootingPage()
    {
        const string Page = "docs/reference/findings.md";
        AssertAccepted(
            AdvisedCommands.InText(File.ReadAllText(Repository.Full(Page))).Select(line => (Page, line)));
    }

    [Theory]
    [InlineData("qublk metadata show")]
    [InlineData("qublk volume show")]
    [InlineData("qublk volume mend NAME")]
    [InlineData("qublk local recover --quickly")]
    public void WrongAdviceIsNoticed(string command) =>
        Assert.NotEmpty(AdvisedCommands.ComplaintsOf(command));

    [Fact]
    public void CommandsAreFoundAcrossLines() => Assert.Equal(
        ["qublk volume move VALUE VALUE", "qublk status"], AdvisedCommands.InCode("""
            // "qublk comment"
            Say('"', $"a qublk daemon has it; run: qublk volume " +
                $"move {name} {(isHere ? "a" : "b")}, or see 'qublk status'");
            """), StringComparer.Ordinal);

    private static void AssertAccepted(IEnumerable<(string File, string Command)> found)
    {
        List<(string File, string Command)> all = [.. found];
        Assert.True(all.Count > 20, $"only {all.Count} commands were found");
        string refused = string.Concat(all.Select(one => AdvisedCommands.ComplaintsOf(one.Command)
            is { Length: > 0 } why ? $"\n{one.File}: {one.Command}: {why}" : ""));
        Assert.True(refused.Length == 0, $"complete these commands, or end them with a quote:{refused}");
    }
}
