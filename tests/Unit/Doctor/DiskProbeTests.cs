using Ublk.Cli.Doctor;
using Ublk.Common;
using Ublk.Node.Hosting;
using Ublk.Testing;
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
            ["filesystem", "room", "durable writes", "long writes", "flushes", "votes"],
            checks.Select(check => check.Name), StringComparer.Ordinal);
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

    [Theory]
    [InlineData("ext4 /dev/x rw,nobarrier", "sda", 5000, "failed", "mounted with nobarrier")]
    [InlineData("overlay x rw,lowerdir=/a,fsync=volatile", "sda", 5000, "failed", "fsync=volatile")]
    [InlineData("overlay x rw,lowerdir=/a", "sda", 5000, "warning", "overlay hides the disk")]
    [InlineData("fuse.sshfs x rw", "sda", 5000, "warning", "hides the disk")]
    [InlineData("ext4 /dev/x rw", "sda", 5000, "ok", "sda has a write cache, and is sent flushes")]
    [InlineData("ext4 /dev/x rw", "sda", 300, "warning", "too fast for sda, if it is a spinning disk")]
    [InlineData("ext4 /dev/x rw", "vda", 300, "ok", "only a power cut proves it")]
    [InlineData("ext4 /dev/x rw", "mmcblk0", 50, "warning", "too fast for mmcblk0, if it is a card")]
    [InlineData("ext4 /dev/x rw", "nvme0n1", 30, "ok", "commit faster with --ack durable", "write through")]
    public void FlushesAreFollowedToTheDevice(
        string filesystem, string device, int medianUs, string result, string detail,
        string cache = "write back")
    {
        using var sys = new TempDirectory(AppContext.BaseDirectory);
        string queue = Directory.CreateDirectory($"{sys.Root}/{device}/queue").FullName;
        string partition = Directory.CreateDirectory($"{sys.Root}/{device}/part").FullName;
        File.WriteAllText($"{queue}/write_cache", $"{cache}\n");
        File.WriteAllText($"{queue}/rotational", "1\n");
        File.WriteAllText($"{partition}/partition", "1\n");
        _ = Directory.CreateSymbolicLink($"{sys.Root}/8:1", $"{device}/part");
        var mount = MountInfo.Parse($"36 35 8:1 / /mnt rw,noatime master:1 - {filesystem}");
        CheckReport check = DiskRules.Flushes(DiskPath.Of(mount, sys.Root), medianUs, "/mnt");
        Assert.Equal(result, check.Result);
        Assert.Contains(detail, check.Detail);
    }

    [Theory]
    [InlineData(30, 200, "ok")]
    [InlineData(30, 1500, "warning")]
    [InlineData(1000, 1500, "failed")]
    public void AVoterMustAnswerInTime(int medianMs, int slowestMs, string result) =>
        Assert.Equal(result, DiskRules.Votes(medianMs * 1000, slowestMs * 1000).Result);

    [Theory]
    [InlineData(10, 10, -1, 0)]
    [InlineData(15, 10, -1, 0)] // The screen missed the last numbers.
    [InlineData(7, 10, -1, 3)]
    [InlineData(2990, 3000, -1, 10)] // Writes of the round before are in their place.
    [InlineData(3000, 3000, 3001, 0)]
    [InlineData(3000, 3000, 2995, 1)]
    public void APowerCutMayDamageOnlyTheWriteUnderWay(int written, int printed, int torn, int lost)
    {
        byte[] file = new byte[PowerCutTrial.Blocks * 4096];
        for (int number = 1; number <= written; number++)
        {
            PowerCutTrial.BlockOf(number).CopyTo(file, number % PowerCutTrial.Blocks * 4096);
        }

        if (torn >= 0)
        {
            file[(torn % PowerCutTrial.Blocks * 4096) + 512] ^= 1;
        }

        Assert.Equal(lost, PowerCutTrial.Lost(file, printed));
    }

    [Fact]
    [Trait("Kind", "Integration")]
    public void AFullDiskIsNamedAndKeepsNoProbe()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "only root may mount a small filesystem");
        using var directory = new TempDirectory();
        Assert.Equal(
            0, TestProcess.Run("mount", out _, "-t", "tmpfs", "-o", "size=4m", "none", directory.Root));
        try
        {
            CommandException refusal = Assert.Throws<CommandException>(
                () => DiskProbe.Run(directory.Root, TimeProvider.System));
            Assert.StartsWith($"the disk of {directory.Root} is full", refusal.Message);
            Assert.Empty(Directory.GetFiles(directory.Root));
        }
        finally
        {
            _ = TestProcess.Run("umount", out _, directory.Root);
        }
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
