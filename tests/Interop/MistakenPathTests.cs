using Xunit;

namespace Ublk.Tests.Interop;

/// <summary>Wrong paths that an operator may give for a socket or a link.</summary>
public sealed class MistakenPathTests
{
    // As when the option's value was forgotten, and the first of two images is taken for it.
    [Theory]
    [InlineData("export", "--nbd", "is not a socket")]
    [InlineData("attach", "--link", "is not a symbolic link")]
    public async Task AFileThatIsThereStays(string verb, string option, string complaint)
    {
        await using Export export = Export.Prepare();
        string precious = export.File("precious.img");
        await File.WriteAllTextAsync(precious, "data", TestContext.Current.CancellationToken);
        (int code, string output) = await Tool.Try(
            "dotnet", Tool.Qublk, "local", verb, option, precious, export.MakeSource(1 << 20));
        Assert.NotEqual(0, code);
        Assert.Contains(complaint, output, StringComparison.Ordinal);
        Assert.Equal("data", await File.ReadAllTextAsync(precious, TestContext.Current.CancellationToken));
    }
}
