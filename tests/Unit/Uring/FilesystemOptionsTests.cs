using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Uring;

public sealed class FilesystemOptionsTests
{
    [Theory]
    [InlineData("size=1m", false)]
    [InlineData("noatime", false)]
    [InlineData("lazytime", false)]
    [InlineData("size=much", true)]
    [InlineData("logbufs=8", true)]
    public void TheKernelJudgesNamesAndValues(string option, bool isRefused)
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "mounts need root");
        Assert.Equal(isRefused, FilesystemOptions.IsRefused("tmpfs", option));
        Assert.False(FilesystemOptions.IsRefused("no-such-type", option));
    }
}
