using System.Text.RegularExpressions;
using Xunit;

namespace Ublk.Tests.Unit.Tidy;

/// <summary>The list of thresholds follows renamed and deleted constants and tests.</summary>
public sealed partial class ThresholdPageTests
{
    [Fact]
    public void EveryTypeAndMemberThatThePageNamesExists()
    {
        ILookup<string, string> sources = (
            from file in Repository.Files
            where file.EndsWith(".cs", StringComparison.Ordinal)
            let text = File.ReadAllText(Repository.Full(file))
            from type in Declaration().Matches(text)
            select (Type: type.Groups["type"].Value, Text: text))
            .ToLookup(one => one.Type, one => one.Text, StringComparer.Ordinal);
        MatchCollection names =
            Name().Matches(File.ReadAllText(Repository.Full("docs/internals/thresholds.md")));
        Assert.NotEmpty(names);
        Assert.All(names, name => Assert.True(
            sources[name.Groups["type"].Value].Any(text => !name.Groups["member"].Success ||
                Regex.IsMatch(text, $@" {name.Groups["member"].Value}\b", RegexOptions.NonBacktracking)),
            $"{name.Value} does not exist"));
    }

    [GeneratedRegex(@"\b(?:class|struct|record(?: struct)?) (?<type>[A-Z]\w+)")]
    private static partial Regex Declaration();

    [GeneratedRegex(@"`(?<type>[A-Z]\w+)(?:\.(?<member>\w+))?`")]
    private static partial Regex Name();
}
