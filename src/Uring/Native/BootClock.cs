namespace Ublk.Uring.Native;

/// <summary>
/// CLOCK_BOOTTIME: the same for all processes of a host, never set, and running in suspend.
/// </summary>
public static class BootClock
{
    internal const int Id = 7;

    /// <summary>Nanoseconds since the host booted.</summary>
    public static long NowNs => Libc.NanosecondsOf(Id);

    /// <summary>Identifies this boot. Times of different boots cannot be compared.</summary>
    public static string BootId => field ??= File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim();
}
