using Ublk.Common;
using Ublk.Uring;

namespace Ublk.Csi.Mounting;

/// <summary>What the kernel lists of a mount. Unlike the path, that is readable after a failure.</summary>
/// <param name="Device">That of its filesystem, as MAJOR:MINOR.</param>
/// <param name="Root">The path within that filesystem.</param>
/// <param name="HasFailed">Whether the filesystem has stopped writing, although it was not asked to.</param>
internal sealed record Mount(
    string Target, string Device, string Root, string Type, bool IsReadOnly, bool HasFailed)
{
    /// <summary>Whether its filesystem still does what it was mounted for.</summary>
    public bool Works() =>
        !HasFailed && PathStatus.DeviceOf(Target) is not null && !PathStatus.IsShutDown(Target);

    public static IEnumerable<Mount> All() => MountInfo.All().Select(Of);

    /// <summary>What is mounted at a path, on top; null for nothing.</summary>
    public static Mount? At(string path)
    {
        string real = Resolved(Path.TrimEndingDirectorySeparator(Path.GetFullPath(path)));
        return All().LastOrDefault(mount => mount.Target == real);
    }

    public static Mount Of(MountInfo mount)
    {
        (string[] own, string[] shared) = (mount.Options, mount.FilesystemOptions);
        return new Mount(
            mount.Target, mount.Device, mount.Root, mount.Type,
            IsReadOnly: own.Contains("ro"),
            HasFailed: shared.Contains("shutdown") || shared.Contains("emergency_ro") ||
                (shared.Contains("ro") && own.Contains("rw")));
    }

    /// <summary>Removes all mounts at a path.</summary>
    public static async Task RemoveAsync(string path, SystemPrograms programs)
    {
        while (At(path) is { } mount)
        {
            await programs.RunAsync(["umount", "--no-canonicalize", mount.Target]);
        }
    }

    /// <summary>
    /// Also removes the copies that other containers took when they started with a directory above the path.
    /// They would keep the device in use, and the kernel drops them only with their mount point.
    /// </summary>
    public static async Task RemoveEverywhereAsync(string path, SystemPrograms programs)
    {
        await RemoveAsync(path, programs);
        try
        {
            UnixFileMode mode = File.GetUnixFileMode(path);
            Directory.Delete(path);
            _ = Directory.CreateDirectory(path, mode);
        }
        catch (IOException)
        {
            // It is missing, or has somebody's files. If a copy stays, the detach says so.
        }
    }

    /// <summary>Follows the links among the directories above a path.</summary>
    public static string Resolved(string path)
    {
        if (Path.GetDirectoryName(path) is not { } parent)
        {
            return path;
        }

        parent = Resolved(parent);
        while (new FileInfo(parent).LinkTarget is { } target)
        {
            parent = Resolved(Path.GetFullPath(target, Path.GetDirectoryName(parent)!));
        }

        return Path.Join(parent, Path.GetFileName(path));
    }
}
