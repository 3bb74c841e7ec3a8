namespace Ublk.Uring.Native;

/// <summary>Inspects the kernel's loop devices. Source: linux/loop.h.</summary>
public static class LoopDevice
{
    // LOOP_GET_STATUS64 fills a struct loop_info64 of 232 bytes, whose third word is lo_rdevice.
    private const nuint GetStatus = 0x4C05;
    private const int StatusWords = 29, BackingDeviceWord = 2;

    /// <summary>The sysfs directory of the loop device below a path's filesystem; null for none.</summary>
    /// <exception cref="IOException">A device is going away.</exception>
    public static string? Under(string path)
    {
        // An encrypted disk has a mapping between its filesystem and the loop device.
        string device = $"/sys/dev/block/{PathStatus.DeviceOf(path)}";
        while (!Directory.Exists($"{device}/loop"))
        {
            if (!Directory.Exists($"{device}/slaves") ||
                Directory.GetFileSystemEntries($"{device}/slaves") is not [var below])
            {
                return null;
            }

            device = below;
        }

        return device;
    }

    /// <summary>
    /// The block device under a loop device, as MAJOR:MINOR; null if there is none, or after an error. The
    /// kernel asks the filesystem of the backing file, so this waits while that hangs.
    /// </summary>
    public static unsafe string? BackingDeviceOf(string path)
    {
        ulong* status = stackalloc ulong[StatusWords];
        _ = FileHandle.TryOpen(path, FileAccess.Read, OpenOptions.None, out FileHandle? loop);
        using (loop)
        {
            if (loop is null || Libc.Ioctl(loop.Fd, GetStatus, status) < 0)
            {
                return null;
            }
        }

        // The major number lies between the lowest byte of the minor number and its rest.
        ulong number = status[BackingDeviceWord];
        return number == 0 ? null : $"{(number >> 8) & 0xFFF}:{(number & 0xFF) | (number >> 20 << 8)}";
    }
}
