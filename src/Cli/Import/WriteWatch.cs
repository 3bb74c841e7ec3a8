using Microsoft.Win32.SafeHandles;
using Ublk.Common;
using Ublk.Node.Disks;
using Ublk.Replication.Snapshots;
using Ublk.Uring;

namespace Ublk.Cli.Import;

/// <summary>An image in files that this host may write while they are read.</summary>
internal interface IWatchedImage : IFrozenImage
{
    IReadOnlyList<WriteWatch> Watches { get; }
}

/// <summary>Notices that a file or a block device is written, from its creation on.</summary>
internal sealed class WriteWatch(string path)
{
    private readonly string _first = SignOfWrites(path);

    /// <summary>Refuses an image that was written meanwhile: a copy mixes moments.</summary>
    public void RequireUnchanged()
    {
        if (SignOfWrites(path) != _first)
        {
            throw new CommandException(ExitCode.Busy,
                $"{path} was written while it was copied", "stop what uses it, and try again");
        }
    }

    // An exclusive opening keeps mounts away from a device, but not a guest. udev touches its node.
    private static string SignOfWrites(string path)
    {
        const int WrittenSectors = 6, DiscardedSectors = 13;
        using SafeFileHandle handle = File.OpenHandle(path, share: FileShare.ReadWrite);
        if (PathStatus.BlockDeviceAt(path) is not { } number)
        {
            return $"{File.GetLastWriteTimeUtc(handle).Ticks}";
        }

        // The kernel counts a write only when it has left the page cache.
        RandomAccess.FlushToDisk(handle);
        string device = $"/sys/dev/block/{number}";
        string[] counters =
            File.ReadAllText($"{device}/stat").Split(' ', StringSplitOptions.RemoveEmptyEntries);
        DateTime? fileWrittenAt =
            BlockDevices.LoopFileOf(device) is { } file ? File.GetLastWriteTimeUtc(file) : null;
        return $"{counters[WrittenSectors]} {counters[DiscardedSectors]} {fileWrittenAt?.Ticks}";
    }
}
