using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Node.Disks;

/// <summary>Finds the devices below a path, each as its directory in sysfs. Blocks.</summary>
internal static class BlockDevices
{
    /// <summary>Those of a path's filesystem. A btrfs has its own number, and may have several.</summary>
    public static string[] Under(string path)
    {
        if (MountInfo.Of(path) is not { Type: "btrfs" } btrfs)
        {
            return PathStatus.DeviceOf(path) is { } device ? [$"/sys/dev/block/{device}"] : [];
        }

        string? source = PathStatus.BlockDeviceAt(btrfs.Source);
        return Directory.GetDirectories("/sys/fs/btrfs")
            .Select(filesystem => $"{filesystem}/devices").Where(Directory.Exists)
            .Select(Directory.GetFileSystemEntries)
            .FirstOrDefault(all => all.Any(one => NumberOf(one) == source)) ?? [];
    }

    /// <summary>The devices of which LVM, RAID or a mapping has made one.</summary>
    public static string[] PartsOf(string device) =>
        Directory.Exists($"{device}/slaves") ? Directory.GetFileSystemEntries($"{device}/slaves") : [];

    /// <summary>The file behind a loop device; null for any other device.</summary>
    public static string? LoopFileOf(string device) => File.Exists($"{device}/loop/backing_file")
        ? File.ReadAllText($"{device}/loop/backing_file").TrimEnd('\n') : null;

    /// <summary>MAJOR:MINOR; null if it is no device.</summary>
    public static string? NumberOf(string device) =>
        File.Exists($"{device}/dev") ? File.ReadAllText($"{device}/dev").TrimEnd() : null;

    /// <summary>The size of the logical sectors of the block device at a path.</summary>
    public static int SectorBytesOf(string path)
    {
        string device = $"/sys/dev/block/{PathStatus.BlockDeviceAt(path)}";
        string disk = File.Exists($"{device}/partition")
            ? Path.GetDirectoryName(Directory.ResolveLinkTarget(device, returnFinalTarget: true)!.FullName)!
            : device;
        return int.Parse(File.ReadAllText($"{disk}/queue/logical_block_size"), provider: null);
    }

    /// <summary>The whole drives that hold a block device, a file or a directory.</summary>
    /// <param name="path">It need not exist yet.</param>
    public static IEnumerable<string> DrivesOf(string path)
    {
        string[] devices = PathStatus.BlockDeviceAt(path) is { } number ? [$"/sys/dev/block/{number}"]
            : Under(MountInfo.NearestTo(path));
        return devices.Where(Directory.Exists).SelectMany(DrivesBelow);
    }

    /// <summary>The numbers of a block device, its partitions, and the mappings that lie on those.</summary>
    public static IEnumerable<string> Above(string path) =>
        PathStatus.BlockDeviceAt(path) is { } number ? NumbersAbove($"/sys/dev/block/{number}") : [];

    private static IEnumerable<string> NumbersAbove(string device)
    {
        if (NumberOf(device) is not { } number)
        {
            return [];
        }

        return Directory.GetDirectories(device).Where(part => File.Exists($"{part}/partition"))
            .Concat(Directory.GetFileSystemEntries($"{device}/holders"))
            .SelectMany(NumbersAbove).Prepend(number);
    }

    private static IEnumerable<string> DrivesBelow(string link)
    {
        string device = Directory.ResolveLinkTarget(link, returnFinalTarget: true)?.FullName ?? link;
        if (PartsOf(device) is [_, ..] parts)
        {
            return parts.SelectMany(DrivesBelow);
        }

        return [File.Exists($"{device}/partition") ? Path.GetDirectoryName(device)! : device];
    }
}
