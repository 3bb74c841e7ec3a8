namespace Ublk.Uring.Native;

/// <summary>
/// CLOCK_BOOTTIME: the same for all processes of a host, never set, and running in suspend.
/// </summary>
public static class BootClock
{
    internal const int Id = 7;

    /// <summary>Nanoseconds since the host booted.</summary>
    public static long NowNs
    {
        get
        {
            Span<long> time = stackalloc long[2];
            _ = Libc.GetTime(Id, time);
            return (time[0] * 1_000_000_000) + time[1];
        }
    }

    /// <summary>Identifies this boot. Times of different boots cannot be compared.</summary>
    public static string BootId => field ??= File.ReadAllText("/proc/sys/kernel/random/boot_id").Trim();
}
