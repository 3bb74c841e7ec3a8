using Ublk.Common;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Node.Drills.Faults;

/// <summary>
/// Takes all free space of the data directory's filesystem with a file that has no name. The kernel frees it
/// when the agent ends, and a kernel timer kills an agent that still has it after the deadline.
/// </summary>
internal sealed class FullDiskFault(string data, long deadlineNs) : IFault, IDisposable
{
    private const long GraceNs = DrillRules.Second * 3 / 4;
    private const long QuickNs = DrillRules.Second / 50;
    private const int BlockBytes = 4096;
    private const int TestBytes = 64 << 10;
    private const int TestWrites = 4;

    private FileHandle? _filler;
    private SignalTimer? _timer;
    private long _filledBytes;

    public string UndoByHand => "systemctl restart qublk-drill";

    private long FreeBytes => new DriveInfo(data).TotalFreeSpace;

    /// <summary>Why the filesystem must not be filled; null if it may.</summary>
    public static string? ProblemOf(string data) => ((string[])["/", "/var/log"])
        .Where(Directory.Exists).FirstOrDefault(system => MayShareSpace(data, system)) is { } shared
        ? $"{data} shares its space with {shared}; this drill needs a filesystem of its own" : null;

    public async Task ArmAsync()
    {
        string path = Path.Combine(data, "drills", "filler");
        await File.WriteAllTextAsync(path, "");
        _filler = FileHandle.Open(path, FileAccess.ReadWrite);
        File.Delete(path);
        _timer = new SignalTimer(ProcessSignal.Kill, deadlineNs + GraceNs);
    }

    public Task BeginAsync()
    {
        // Steps grow only while they are quick, so the deadline holds where allocating is slow.
        for (long step = BlockBytes; step >= BlockBytes && BootClock.NowNs is var now && now < deadlineNs;)
        {
            int result = _filler!.Reserve(_filledBytes, step);
            if (result is not (0 or -Errno.ENOSPC))
            {
                throw new SystemCallException($"filling {data}", result);
            }

            _filledBytes += result == 0 ? step : 0;
            if (result < 0)
            {
                step /= 2;
            }
            else if (BootClock.NowNs - now < QuickNs)
            {
                step *= 2;
            }
        }

        return Task.CompletedTask;
    }

    public async Task<string?> ProveAsync()
    {
        // Others may have freed space since, and may do so between the filling and the write.
        for (int i = 0; i < TestWrites; i++)
        {
            await BeginAsync();
            int result = _filler!.WriteAt(new byte[TestBytes], _filledBytes);
            if (result < 0)
            {
                return result == -Errno.ENOSPC ? $"a test write in {data} got ENOSPC" : null;
            }

            // A write to these bytes would succeed again, also on a full disk.
            _filledBytes += result;
        }

        return null;
    }

    public Task EndAsync()
    {
        Dispose();
        return Task.CompletedTask;
    }

    public Task<string?> ConfirmEndAsync() => Task.FromResult(FreeBytes is var free && free > _filledBytes / 2
        ? $"{Sizes.Format(free)} are free in {data}" : null);

    // The timer goes first: freeing much space may take longer than its grace.
    public void Dispose()
    {
        _timer?.Dispose();
        _filler?.Dispose();
    }

    // Subvolumes and datasets of one pool have device numbers of their own.
    private static bool MayShareSpace(string one, string other) =>
        PathStatus.DeviceOf(one) == PathStatus.DeviceOf(other) ||
        (new DriveInfo(one).DriveFormat is "btrfs" or "zfs" &&
            new DriveInfo(one).DriveFormat == new DriveInfo(other).DriveFormat);
}
