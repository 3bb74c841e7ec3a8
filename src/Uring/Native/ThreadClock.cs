namespace Ublk.Uring.Native;

/// <summary>CLOCK_THREAD_CPUTIME_ID. Each reading is a system call.</summary>
internal static class ThreadClock
{
    private const int Id = 3;

    /// <summary>The processor time that the calling thread has used, in the kernel too.</summary>
    public static long UsedNs => Libc.NanosecondsOf(Id);
}
