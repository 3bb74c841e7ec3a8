namespace Ublk.Uring.Native;

/// <summary>Locks of flock(2). A lock lasts until its file is closed and no longer mapped.</summary>
public static class FileLocks
{
    internal const int Unlock = 8;

    private const int Shared = 1;
    private const int Exclusive = 2;
    private const int NonBlocking = 4;

    /// <summary>Locks a file without waiting. Returns 0 or −errno; EAGAIN if another holds it.</summary>
    public static int TryLock(this FileHandle file, bool isExclusive) =>
        Libc.Result(Libc.FileLock(file.Fd, (isExclusive ? Exclusive : Shared) | NonBlocking));
}
