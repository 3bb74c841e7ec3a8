using Ublk.Node.Common;
using Ublk.Node.Daemon;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Doctor;

/// <summary>What the probe reports about the disk under a directory.</summary>
public sealed class DiskProbeTests
{
    [Fact]
    public void ADiskIsDescribedAndNothingIsLeft()
    {
        using var directory = new TempDirectory(AppContext.BaseDirectory);
        IReadOnlyList<CheckReport> checks = DiskProbe.Run(directory.Root, TimeProvider.System);
        Assert.Equal(
            ["filesystem", "room", "durable writes", "long writes"], checks.Select(check => check.Name),
            StringComparer.Ordinal);
        Assert.Matches(@"^4 KiB in \d+ us, 99 of 100 within \d+ us \(\d+\.\d us", checks[2].Detail);
        Assert.Matches(@"^\d+ MiB/s", checks[3].Detail);
        Assert.Empty(Directory.EnumerateFileSystemEntries(directory.Root));
    }

    // Its "durable" writes take no time, which is reported separately from the reason.
    [Fact]
    public void MemoryIsNoDisk()
    {
        using var directory = new TempDirectory("/dev/shm");
        IReadOnlyList<CheckReport> checks = DiskProbe.Run(directory.Root, TimeProvider.System);
        Assert.Equal(CheckReport.Failed, checks[0].Result);
        Assert.Equal("choose a directory on a disk", checks[0].Advice);
        Assert.Equal(CheckReport.Warning, checks[2].Result);
        Assert.Contains("no disk is so fast", checks[2].Advice);
    }

    [Fact]
    public void AMissingDirectoryIsNamed()
    {
        CommandException refusal = Assert.Throws<CommandException>(
            () => DiskProbe.Run("/nowhere/at/all", TimeProvider.System));
        Assert.Equal(ExitCode.NotFound, refusal.Code);
        Assert.Equal("there is no directory /nowhere/at/all", refusal.Message);
    }
}
