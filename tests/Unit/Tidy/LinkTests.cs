using System.Text.RegularExpressions;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>Links between the pages of the manual, and from the source to them.</summary>
public sealed partial class LinkTests
{
    [Fact]
    public void EveryLinkLeadsToAFileAndItsHeading()
    {
        (string File, string Target)[] links =
        [
            .. Repository.Files.Where(file => Path.GetExtension(file) == ".md").SelectMany(
                page => Link().Matches(ProseOf(page)).Select(link => (page, link.Groups[1].Value[0] == '#'
                    ? page + link.Groups[1] : Path.Join(Path.GetDirectoryName(page), link.Groups[1].Value)))),
            .. Repository.Files.Where(file => file.StartsWith("src/", StringComparison.Ordinal))
                .Where(file => Path.GetExtension(file) == ".cs").SelectMany(source => Mention()
                    .Matches(File.ReadAllText(Repository.Full(source))).Select(page => (source, page.Value))),
        ];
        Assert.NotEmpty(links);
        string broken = string.Join('\n', links.Distinct().Where(link => !Exists(link.Target)));
        Assert.True(broken.Length == 0, broken);
    }

    [Theory]
    [InlineData("docs/internals/testing.md#tiers", true)]
    [InlineData("docs/internals/testing.md#tier", false)]
    [InlineData("docs/TEST.md", false)]
    public void ATargetMustMatchExactly(string target, bool exists) => Assert.Equal(exists, Exists(target));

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

    [GeneratedRegex(@"\bdocs/[\w/]+\.md(?:#[\w-]+)?")]
    private static partial Regex Mention();

    [GeneratedRegex(@"^#+ (?<1>.*)$", RegexOptions.Multiline)]
    private static partial Regex Heading();

    [GeneratedRegex(@"[^\w -]")]
    private static partial Regex Punctuation();

    [GeneratedRegex(@"```.*?```", RegexOptions.Singleline)]
    private static partial Regex CodeBlock();
}
