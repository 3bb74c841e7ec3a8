namespace Ublk.Uring.Native;

/// <summary>
/// Error numbers as Linux defines them on x86-64 and arm64 (<c>asm-generic/errno*.h</c>), positive.
/// Calls and completions carry them negated.
/// </summary>
public static class Errno
{
    /// <summary>Operation not permitted.</summary>
    public const int EPERM = 1;
    /// <summary>No such file or directory.</summary>
    public const int ENOENT = 2;
    /// <summary>No such process.</summary>
    public const int ESRCH = 3;
    /// <summary>Interrupted system call.</summary>
    public const int EINTR = 4;
    /// <summary>Input/output error.</summary>
    public const int EIO = 5;
    /// <summary>No such device or address.</summary>
    public const int ENXIO = 6;
    /// <summary>Bad file descriptor.</summary>
    public const int EBADF = 9;
    /// <summary>Resource temporarily unavailable.</summary>
    public const int EAGAIN = 11;
    /// <summary>Cannot allocate memory.</summary>
    public const int ENOMEM = 12;
    /// <summary>Permission denied.</summary>
    public const int EACCES = 13;
    /// <summary>Bad address.</summary>
    public const int EFAULT = 14;
    /// <summary>Device or resource busy.</summary>
    public const int EBUSY = 16;
    /// <summary>File exists.</summary>
    public const int EEXIST = 17;
    /// <summary>The files are on different filesystems.</summary>
    public const int EXDEV = 18;
    /// <summary>No such device; the end of a ublk tag (UBLK_IO_RES_ABORT).</summary>
    public const int ENODEV = 19;
    /// <summary>Is a directory.</summary>
    public const int EISDIR = 21;
    /// <summary>Invalid argument.</summary>
    public const int EINVAL = 22;
    /// <summary>Too many open files in the system.</summary>
    public const int ENFILE = 23;
    /// <summary>Too many open files in the process.</summary>
    public const int EMFILE = 24;
    /// <summary>The file does not know this ioctl.</summary>
    public const int ENOTTY = 25;
    /// <summary>No space left on device.</summary>
    public const int ENOSPC = 28;
    /// <summary>Read-only file system.</summary>
    public const int EROFS = 30;
    /// <summary>Broken pipe: the peer no longer reads.</summary>
    public const int EPIPE = 32;
    /// <summary>Function not implemented.</summary>
    public const int ENOSYS = 38;
    /// <summary>Timer expired.</summary>
    public const int ETIME = 62;
    /// <summary>A filesystem has found a wrong checksum.</summary>
    public const int EBADMSG = 74;
    /// <summary>Illegal byte sequence: the stored data is corrupt.</summary>
    public const int EILSEQ = 84;
    /// <summary>Operation not supported.</summary>
    public const int EOPNOTSUPP = 95;
    /// <summary>Connection reset by peer.</summary>
    public const int ECONNRESET = 104;
    /// <summary>No buffer space available.</summary>
    public const int ENOBUFS = 105;
    /// <summary>Connection timed out.</summary>
    public const int ETIMEDOUT = 110;
    /// <summary>Connection refused.</summary>
    public const int ECONNREFUSED = 111;
    /// <summary>A filesystem has found its structures corrupt.</summary>
    public const int EUCLEAN = 117;
    /// <summary>Operation canceled.</summary>
    public const int ECANCELED = 125;
    /// <summary>Disk quota exceeded.</summary>
    public const int EDQUOT = 122;

    /// <summary>The system's error text with the number, for messages.</summary>
    /// <param name="result">A negative result or a positive error number.</param>
    public static string Describe(int result)
    {
        int number = Math.Abs(result);
        string text = System.Runtime.InteropServices.Marshal.GetPInvokeErrorMessage(number);
        return $"{text} (errno {number})";
    }
}

/// <summary>A system call failed; carries what was tried and the error number.</summary>
public sealed class SystemCallException : IOException
{
    /// <summary>Creates the exception.</summary>
    /// <param name="what">What was tried, as a phrase: "open /dev/x".</param>
    /// <param name="result">Negative result or positive error number.</param>
    public SystemCallException(string what, int result)
        : base($"{what}: {Errno.Describe(result)}") => Number = Math.Abs(result);

    /// <summary>Positive error number, one of <see cref="Errno"/> or another of the kernel's.</summary>
    public int Number { get; }
}
