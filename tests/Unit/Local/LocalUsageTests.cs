using Ublk.Cli;
using Ublk.Common;
using Xunit;

namespace Ublk.Tests.Unit.Local;

/// <summary>What the local verbs refuse before they look at the kernel or at an image.</summary>
public sealed class LocalUsageTests
{
    [Theory]
    [InlineData("attach", "name the image")]
    [InlineData("attach a.img --depth 0", "--depth")]
    [InlineData("attach a.img --no-such-option", "--no-such-option")]
    [InlineData("attach a.img --depth many", "--depth")]
    [InlineData("attach a.img --target tape", "--target")]
    [InlineData("attach --target null --size 1.5X", "is not a valid size")]
    [InlineData("attach a.img --target null", "--target image")]
    [InlineData("attach a.img --data-path auto-buffers --fetch-loops 1", "--data-path")]
    [InlineData("attach a.img --data-path explicit-buffers --auto-buffers off", "--data-path")]
    [InlineData("attach a.img --data-path user-copy --write-copy off", "--data-path")]
    [InlineData("attach a.img --loops 2 --nbd a.sock", "--loops")]
    [InlineData("attach a.img --loops 0", "--loops")]
    [InlineData("resize a.img lots", "is not a valid size")]
    [InlineData("mirror", "IMAGE")]
    [InlineData("mirror a.img b.img --quorum 3", "1 to 2")]
    [InlineData("mirror a.img a.img", "named twice")]
    [InlineData("mirror a.img b.img --scrub-every -1", "0, or 0.0001 to 1000")]
    public async Task AWrongCommandLineIsExplained(string line, string complaint)
    {
        using StringWriter output = new(), error = new();
        int code = await QublkCommand.Instance.InvokeAsync(
            ["local", .. line.Split(' ')], new CommandContext { Output = output, Error = error },
            TestContext.Current.CancellationToken);
        Assert.Equal(ExitCode.Usage, (ExitCode)code);
        Assert.Contains(complaint, error.ToString(), StringComparison.Ordinal);
    }
}
