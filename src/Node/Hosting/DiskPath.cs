using Ublk.Common;

namespace Ublk.Node.Hosting;

/// <summary>What the kernel says about the way from a directory to its disk.</summary>
/// <param name="Type">Type of the filesystem.</param>
/// <param name="Options">Its mount options.</param>
internal sealed record DiskPath(string Type, IReadOnlyList<string> Options)
{
    /// <summary>Name of the block device; null if the filesystem has none that the kernel shows.</summary>
    public string? Device { get; init; }

    /// <summary>Whether the device says that it has a volatile cache; null if unknown.</summary>
    public bool? HasCache { get; init; }

    /// <summary>Whether the device says that it has spinning platters.</summary>
    public bool IsRotating { get; init; }

    /// <summary>Asks the kernel; null if it does not tell.</summary>
    public static DiskPath? Of(FileStream file)
    {
        // Unlike a comparison of paths, the mount's number is right with links and stacked mounts.
        string? mount = Lines($"/proc/self/fdinfo/{file.SafeFileHandle.DangerousGetHandle()}")
            .FirstOrDefault(line => line.StartsWith("mnt_id:", StringComparison.Ordinal))?.Split('\t')[^1];
        return mount is not null && MountInfo.All().FirstOrDefault(one => one.Id == mount) is { } found
            ? Of(found, "/sys/dev/block") : null;
    }

    /// <param name="devices">The directory that lists block devices by number.</param>
    public static DiskPath Of(MountInfo mount, string devices)
    {
        var path = new DiskPath(mount.Type, mount.FilesystemOptions);
        var link = new DirectoryInfo(Path.Combine(devices, mount.Device));
        if (!link.Exists || link.ResolveLinkTarget(returnFinalTarget: true)?.FullName is not { } device)
        {
            return path;
        }

        // A partition has no queue of its own.
        device = File.Exists(Path.Combine(device, "partition")) ? Path.GetDirectoryName(device)! : device;
        return path with
        {
            Device = Path.GetFileName(device),
            HasCache = Lines($"{device}/queue/write_cache") is [var cache] ? cache == "write back" : null,
            IsRotating = Lines($"{device}/queue/rotational") is ["1"],
        };
    }

    private static string[] Lines(string path)
    {
        try
        {
            return File.ReadAllLines(path);
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return [];
        }
    }
}
