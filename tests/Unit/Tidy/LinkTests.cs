using System.Text.RegularExpressions;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>Links between the pages of the manual, and from the source to them.</summary>
public sealed partial class LinkTests
{
    private const string Index = "docs/README.md";
    private const string Folder = "(?:get-started|operate|protect-data|integrate|reference|internals)/";

    [Fact]
    public void EveryLinkLeadsToAFileAndItsHeading()
    {
        (string Page, string Target)[] links =
        [
            .. from page in Repository.Files
               where Path.GetExtension(page) == ".md"
               from target in TargetsOf(page)
               select (page, target),
        ];
        Assert.NotEmpty(links);
        AssertNone(links.Where(link => !Exists(link.Target))
            .Select(link => $"{link.Page} links to {link.Target}, which does not exist"));
    }

    [Fact]
    public void EveryPageThatAFileNamesExists() => AssertNone(
        from file in TextFiles()
        let text = File.ReadAllText(Repository.Full(file))
        from mention in Mention().Matches(Path.GetExtension(file) == ".md" ? Link().Replace(text, "") : text)
        where !Exists($"docs/{mention.Groups[1].Value}")
        select $"{file} names {mention.Value}, which does not exist");

    [Fact]
    public void NoPageIsNamedInCapitals() => AssertNone(
        from file in TextFiles()
        from name in NameInCapitals().Matches(File.ReadAllText(Repository.Full(file)))
        where !File.Exists(Repository.Full(name.Value))
        select $"{file} names {name.Value}, but the pages of the manual have lower-case names");

    [Fact]
    public void TheIndexLinksEveryPageForOperators() => AssertNone(
        ManualTests.Pages.Except(["README.md", Index], StringComparer.Ordinal)
            .Except(TargetsOf(Index).Select(target => target.Split('#')[0]), StringComparer.Ordinal)
            .Select(page => $"{Index} does not link to {page}"));

    [Theory]
    [InlineData("see /usr/share/doc/qublk/docs/operate/no-page.md#a-b.", "operate/no-page.md#a-b")]
    [InlineData("new(\"get-started/two-hosts.md\")", "get-started/two-hosts.md")]
    [InlineData("see docs/gone.md", "gone.md")]
    public void APageIsFoundInAText(string text, string page) =>
        Assert.Equal(page, Mention().Match(text).Groups[1].Value);

    [Theory]
    [InlineData("docs/internals/testing.md#tiers", true)]
    [InlineData("docs/internals/testing.md#tier", false)]
    [InlineData("docs/TEST.md", false)]
    public void ATargetMustMatchExactly(string target, bool exists) => Assert.Equal(exists, Exists(target));

    private static void AssertNone(IEnumerable<string> problems)
    {
        string all = string.Join('\n', problems.Distinct(StringComparer.Ordinal));
        Assert.True(all.Length == 0, all);
    }

    // Files that were kept from a release never change, and this file has wrong names as examples.
    private static IEnumerable<string> TextFiles() => Repository.Files.Where(file =>
        !file.Contains("/released/", StringComparison.OrdinalIgnoreCase) &&
        Path.GetFileName(file) != $"{nameof(LinkTests)}.cs" && Path.GetExtension(file) != ".png");

    // The targets are relative to the top of the checkout.
    private static IEnumerable<string> TargetsOf(string page) =>
        from link in Link().Matches(ProseOf(page))
        let target = link.Groups[1].Value
        let path = target[0] == '#' ? page + target : Path.Join(Path.GetDirectoryName(page), target)
        select Path.GetRelativePath(Repository.Root, Repository.Full(path));

    // An anchor is a heading without punctuation, as GitHub makes it.
    private static bool Exists(string target) => target.Split('#') is [var page, var anchor]
        ? File.Exists(Repository.Full(page)) && Heading().Matches(ProseOf(page)).Any(heading =>
            anchor.Equals(Punctuation().Replace(heading.Groups[1].Value, "").Replace(' ', '-'),
                StringComparison.OrdinalIgnoreCase))
        : Path.Exists(Repository.Full(target));

    private static string ProseOf(string page) =>
        CodeBlock().Replace(File.ReadAllText(Repository.Full(page)), "");

    [GeneratedRegex(@"\]\((?!https?:)(?<1>[^) ]+)\)")]
    private static partial Regex Link();

    [GeneratedRegex($@"\b(?:docs/(?<1>[\w/-]+\.md(?:#[\w-]+)?)|(?<1>{Folder}[\w-]+\.md(?:#[\w-]+)?))")]
    private static partial Regex Mention();

    [GeneratedRegex(@"\b[A-Z][A-Z_]+\.md\b")]
    private static partial Regex NameInCapitals();

    [GeneratedRegex(@"^#+ (?<1>.*)$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w -]")]
    private static partial Regex Punctuation();

    [GeneratedRegex(@"```.*?```", RegexOptions.Singleline)]
    private static partial Regex CodeBlock();
}
