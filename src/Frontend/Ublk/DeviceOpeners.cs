using Ublk.Uring.Native;

namespace Ublk.Frontend.Ublk;

/// <summary>
/// Finds processes that have a disk open. Before Linux 7.0 the kernel tells only of exclusive opens, and a
/// hypervisor's is not one. It sees the processes of its PID namespace, and needs CAP_SYS_PTRACE for most.
/// </summary>
public static class DeviceOpeners
{
    /// <summary>Whether the disk is mounted, or any process has it or a partition open.</summary>
    /// <param name="disk">Its path, such as /dev/ublkb0.</param>
    public static bool Exist(string disk)
    {
        int result = FileHandle.TryOpen(disk, FileAccess.Read, OpenOptions.Exclusive, out FileHandle? file);
        file?.Dispose();
        if (result == -Errno.EBUSY)
        {
            return true;
        }

        foreach (string process in Directory.EnumerateDirectories("/proc"))
        {
            if (char.IsAsciiDigit(Path.GetFileName(process)[0]) && HasOpen(process, disk))
            {
                return true;
            }
        }

        return false;
    }

    // Lists fdinfo, and only reads the links in fd. A listing of fd would look at each open file, and hang
    // on a filesystem that hangs.
    private static bool HasOpen(string process, string disk)
    {
        foreach (string info in UnlessGone(() => Directory.GetFiles($"{process}/fdinfo")) ?? [])
        {
            var link = new FileInfo($"{process}/fd/{Path.GetFileName(info)}");
            string? file = UnlessGone(() => link.LinkTarget);
            if (file == disk || file?.StartsWith($"{disk}p", StringComparison.Ordinal) == true)
            {
                return true;
            }
        }

        return false;
    }

    private static T? UnlessGone<T>(Func<T?> read) where T : class
    {
        try
        {
            return read();
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }
}
