using System.Text.Json.Nodes;
using Ublk.Common;
using Ublk.Node.Hosting;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>The pages for operators are short enough to be read, and agree with the program.</summary>
public sealed class ManualTests
{
    private const int MaxGuideWords = 30_000;
    private const int MaxReadmeLines = 110;

    /// <summary>The README, and all pages of the manual but the internals.</summary>
    internal static IEnumerable<string> Pages => Repository.Files.Where(file =>
        Path.GetExtension(file) == ".md" &&
        file.Split('/') is ["README.md"] or ["docs", not "internals", ..]);

    [Fact]
    public void TheProgramAcceptsEveryCommand()
    {
        List<(string Page, ManualCommand Command)> all =
            [.. from page in Pages from command in ManualCommand.In(Read(page)) select (page, command)];
        Assert.True(all.Count > 300, $"only {all.Count} commands were found");
        string refused = string.Join('\n',
            from one in all
            from complaint in one.Command.Complaints()
            select $"{one.Page}: {one.Command}: {complaint}");
        Assert.True(refused.Length == 0, refused);
    }

    [Theory]
    [InlineData("qublk volume list   # on alpha")]
    [InlineData("alpha# qublk volume list")]
    [InlineData("$ sudo QUBLK_SOCKET=/run/a ./qublk volume list 2>/dev/null")]
    [InlineData("qublk volume \\\n    list --json | jq .")]
    [InlineData("true && names=$(qublk volume list)")]
    [InlineData("ssh root@alpha 'qublk volume list' >'a file'")]
    [InlineData("kubectl exec --namespace qublk daemonset/qublk-daemon -- qublk volume list")]
    [InlineData("podman exec qublk qublk volume list")]
    [InlineData("podman run --name qublk --volume /run/qublk:/run/qublk localhost/qublk volume list")]
    [InlineData("qublk --cluster \"$(cat name)\" volume list")]
    [InlineData("cmd: qublk --cluster {{ name }} volume list {{ '--json' if wanted }}")]
    public void AMistakeIsNoticedWhereverTheCommandStands(string line)
    {
        Assert.Empty(ComplaintsWith("list", "list"));
        Assert.NotEmpty(ComplaintsWith(" volume ", " volumes "));
        Assert.NotEmpty(ComplaintsWith("list", "list --quickly"));
        Assert.NotEmpty(ComplaintsWith("list", "show"));

        IEnumerable<string> ComplaintsWith(string word, string other) => Assert.Single(ManualCommand.In(
            $"```sh\n{line.Replace(word, other, StringComparison.Ordinal)}\n```")).Complaints();
    }

    [Theory]
    [InlineData("qublk volume create", true)]
    [InlineData("qublk volume create --size", true)]
    [InlineData("qublk volume create NAME --size SIZE\n[--replicas N] --failover MODE", true)]
    [InlineData("qublk COMMAND --help", true)]
    [InlineData("qublk volume mend --help", false)]
    [InlineData("qublk volume create\n--sise", false)]
    [InlineData("qublk volume show NAME NODE", false)]
    [InlineData("qublk volume set db --failover sometimes", false)]
    public void ASentenceMayLeaveWordsOutButNotInventThem(string span, bool isValid) => Assert.Equal(
        isValid, !Assert.Single(ManualCommand.In($"Run `{span}`, not `qublk`.")).Complaints().Any());

    [Fact]
    public void TheGuidesAreShort()
    {
        int words = Pages
            .Where(page => page.Split('/') is ["docs", not "reference", _, ..])
            .Sum(page => Read(page).Split([' ', '\n'], StringSplitOptions.RemoveEmptyEntries).Length);
        Assert.True(
            words <= MaxGuideWords,
            $"The guides have {words} words, and may have {MaxGuideWords}. Remove repeats, or move details " +
            "to the reference. Do not compress sentences.");
    }

    [Fact]
    public void TheReadmeIsShort() =>
        Assert.InRange(File.ReadAllLines(Repository.Full("README.md")).Length, 1, MaxReadmeLines);

    [Fact]
    public void TheChartHasTheVersionOfTheProgram() => Assert.Contains(
        $"\nversion: {ProgramVersion.Text.Split('+')[0]}\n", Read("deploy/helm/qublk/Chart.yaml"));

    // The tests of the chart replace the kernel's NBD driver through its settings.
    [Fact]
    public void TheChartRefusesEverySettingThatTheDaemonWouldIgnore() => Assert.Equal(
        NodeSettings.Names.Append("nbd-driver").Order(StringComparer.Ordinal),
        JsonNode.Parse(Read("deploy/helm/qublk/values.schema.json"))!
            ["definitions"]!["settings"]!["propertyNames"]!["enum"]!.AsArray().GetValues<string>(),
        StringComparer.Ordinal);

    private static string Read(string file) => File.ReadAllText(Repository.Full(file));
}
