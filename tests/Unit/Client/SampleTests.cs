using System.Text.RegularExpressions;
using Ublk.Tests.Unit.Tidy;
using Xunit;

namespace Ublk.Tests.Unit.Client;

/// <summary>The manual shows the programs that NuGetTests runs.</summary>
public sealed class SampleTests
{
    [Fact]
    public void TheManualShowsEachSample() => Assert.Equal(
        Directory.GetFiles(Repository.Full("docs/samples")).Order(StringComparer.Ordinal)
            .Select(File.ReadAllText),
        Regex.Matches(File.ReadAllText(Repository.Full("docs/integrate/api.md")), "(?s)```csharp\n(.*?)```")
            .Select(block => block.Groups[1].Value), StringComparer.Ordinal);

    [Fact]
    public void AttachingTakesTwentyLines() =>
        Assert.InRange(File.ReadAllLines(Repository.Full("docs/samples/attach.cs")).Length, 1, 20);
}
