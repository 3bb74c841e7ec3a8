using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Frontend.Ublk;

/// <summary>
/// Finds the users of a disk. Before Linux 7.0 the kernel tells only of exclusive opens, and a hypervisor's
/// is not one. It sees the processes of its PID namespace, and needs CAP_SYS_PTRACE for most.
/// </summary>
public static class DeviceOpeners
{
    /// <summary>Like <see cref="Exist"/>, for a caller that would take the disk from its users.</summary>
    /// <exception cref="UblkException">This process may not look at the open files of others.</exception>
    public static bool ExistForSure(string disk) =>
        MayTrace() ? Exist(disk)
            : throw new UblkException(UblkError.Busy,
                $"a guest may have {disk} open, and this process needs CAP_SYS_PTRACE to find that out. " +
                "Give it that capability, or use --force");

    /// <summary>Whether the disk or a partition is mounted, open in a process, or under a loop.</summary>
    /// <param name="disk">Its path, such as /dev/ublkb0.</param>
    public static bool Exist(string disk)
    {
        int result = FileHandle.TryOpen(disk, FileAccess.Read, OpenOptions.Exclusive, out FileHandle? file);
        file?.Dispose();
        return result == -Errno.EBUSY || Find(disk, ignoredProcess: null) is not null;
    }

    /// <summary>Names another process or a loop device that has the disk or a partition open.</summary>
    /// <returns>Null for none.</returns>
    public static string? FindOther(string disk) => Find(disk, Environment.ProcessId);

    /// <summary>Names a process that has a file open in a directory, or works there; null for none.</summary>
    public static string? FindBelow(string directory)
    {
        bool IsBelow(string link) => $"{UnlessGone(() => new FileInfo(link).LinkTarget)}/"
            .StartsWith($"{directory}/", StringComparison.Ordinal);
        return FindProcess(process => IsBelow($"{process}/cwd") || HasOpen(process, IsBelow)) is { } id
            ? $"process {id} ({TextOf($"/proc/{id}/comm")})" : null;
    }

    // Source: capabilities(7) and proc_pid_status(5).
    private static bool MayTrace()
    {
        const string Field = "CapEff:";
        const ulong SysPtrace = 1ul << 19;
        foreach (string line in File.ReadLines("/proc/self/status"))
        {
            if (line.StartsWith(Field, StringComparison.Ordinal))
            {
                return (Convert.ToUInt64(line[Field.Length..].Trim(), fromBase: 16) & SysPtrace) != 0;
            }
        }

        return false;
    }

    private static int? FindProcess(Func<string, bool> isWanted, int? ignored = null)
    {
        foreach (string process in Directory.EnumerateDirectories("/proc"))
        {
            if (int.TryParse(Path.GetFileName(process), out int id) && id != ignored && isWanted(process))
            {
                return id;
            }
        }

        return null;
    }

    // Numbers are compared, because a container opens a device under a name of its own.
    private static string? Find(string disk, int? ignoredProcess)
    {
        HashSet<string> numbers = NumbersOf(disk);

        // Without a device node at that path, only the name is known.
        bool IsDisk(string link) => numbers.Count == 0
            ? UnlessGone(() => new FileInfo(link).LinkTarget) == disk
            : PathStatus.BlockDeviceAt(link) is { } found && numbers.Contains(found);

        if (FindProcess(process => HasOpen(process, IsDisk), ignoredProcess) is { } id)
        {
            return $"process {id}";
        }

        foreach (string loop in UnlessGone(() => Directory.GetDirectories("/sys/block", "loop*")) ?? [])
        {
            string name = Path.GetFileName(loop);
            if (DeviceUnder(name) is { } number && numbers.Contains(number))
            {
                return $"/dev/{name}";
            }
        }

        return null;
    }

    private static HashSet<string> NumbersOf(string disk)
    {
        if (PathStatus.BlockDeviceAt(disk) is not { } whole)
        {
            return [];
        }

        HashSet<string> numbers = [whole];
        foreach (string part in UnlessGone(() => Directory.GetDirectories($"/sys/dev/block/{whole}")) ?? [])
        {
            if (File.Exists($"{part}/partition") && TextOf($"{part}/dev") is { } number)
            {
                _ = numbers.Add(number);
            }
        }

        return numbers;
    }

    // Lists fdinfo, because a listing of fd would ask the filesystem of each open file, which may hang.
    private static bool HasOpen(string process, Func<string, bool> isDisk) => Array.Exists(
        UnlessGone(() => Directory.GetFiles($"{process}/fdinfo")) ?? [],
        info => isDisk($"{process}/fd/{Path.GetFileName(info)}"));

    // The kubelet keeps a loop device on each raw block volume of a pod, at volumeDevices/NAME/dev/POD.
    private static string? DeviceUnder(string loop)
    {
        // A file outside any directory "dev" is taken for an image, whose filesystem could make us hang.
        if (TextOf($"/sys/block/{loop}/loop/backing_file") is not { } file ||
            !file.Contains("/dev/", StringComparison.Ordinal))
        {
            return null;
        }

        // The chart's daemon does not see that path, and other containers may not open loop devices.
        return LoopDevice.BackingDeviceOf($"/dev/{loop}") ?? PathStatus.BlockDeviceAt(file);
    }

    private static string? TextOf(string path) =>
        File.Exists(path) ? UnlessGone(() => File.ReadAllText(path).Trim()) : null;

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
