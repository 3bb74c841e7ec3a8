using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>The tests of the manual's pages are only as strict as their reading of a page.</summary>
public sealed class InstallStepTests
{
    private static readonly InstallStep s_step = InstallStep.Read(
        "## Join\n\n```sh\n# on beta\none \\\n    long\ntwo\n```\n\n```text\n...\nTOKEN\n3 of 3  ...\n```\n")
        .Single();

    [Fact]
    public void ABlockHasItsHostsAndItsCommands()
    {
        Assert.Equal("Join", s_step.Section);
        Assert.Equal(["one \\\n    long", "two"], s_step.Commands);
        Assert.True(s_step.IsFor("beta"));
        Assert.False(s_step.IsFor("alpha"));
        Assert.False(s_step.IsRepeated);
    }

    [Theory]
    [InlineData("secret\n3 of 3 healthy\n", true)]
    [InlineData("any\ntext\n\nsecret\n3   of 3 healthy  \n", true)]
    [InlineData("secret\n2 of 3 degraded\n", false)]
    [InlineData("secret\n3 of 3 healthy\na warning\n", false)]
    [InlineData("", false)]
    public void OnlyWhatThePageLeavesOutMayDiffer(string output, bool isSame) =>
        Assert.Equal(isSame ? "secret" : "", s_step.Compare(output).Groups[InstallStep.Token].Value);
}
