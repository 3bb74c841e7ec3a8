using Microsoft.Win32.SafeHandles;

namespace Ublk.Uring.Native;

/// <summary>
/// Owner of one open descriptor. The number never leaves this assembly; others hold the handle and pass
/// it to rings. Opened close-on-exec, because a child that inherits a ublk descriptor blocks recovery.
/// </summary>
public sealed class FileHandle : SafeHandleZeroOrMinusOneIsInvalid
{
    internal FileHandle(int fd) : base(ownsHandle: true) => SetHandle(fd);

    /// <summary>The descriptor. Throws once closed, as the number may then belong to another file.</summary>
    internal int Fd
    {
        get
        {
            ObjectDisposedException.ThrowIf(IsClosed, this);
            return (int)handle;
        }
    }

    /// <summary>
    /// Whether closing ends the file's lock at once. Otherwise it lasts while anything refers to the open
    /// file, as a child process does between its fork and its exec.
    /// </summary>
    internal bool UnlocksAtClose { get; set; }

    /// <summary>Opens a file or device.</summary>
    /// <param name="access">Read only, or read and write.</param>
    /// <exception cref="SystemCallException">With the kernel's error number.</exception>
    public static FileHandle Open(string path, FileAccess access, OpenOptions options = OpenOptions.None)
    {
        int result = TryOpen(path, access, options, out FileHandle? file);
        return file ?? throw new SystemCallException($"open {path}", result);
    }

    /// <summary>Opens a file or device; returns 0 or −errno.</summary>
    /// <param name="access">Read only, or read and write.</param>
    /// <param name="file">The open file, null on failure.</param>
    public static int TryOpen(
        string path, FileAccess access, OpenOptions options, out FileHandle? file)
    {
        int flags = access == FileAccess.Read ? Libc.ReadOnly : Libc.ReadWrite;
        flags |= options.HasFlag(OpenOptions.Direct) ? Libc.Direct : 0;
        flags |= options.HasFlag(OpenOptions.Exclusive) ? Libc.Exclusive : 0;
        int fd = Libc.Open(path, flags);
        file = fd >= 0 ? new FileHandle(fd) : null;
        return Math.Min(fd, 0);
    }

    /// <summary>
    /// Uses the file although another thread may close it. The closing waits for the end of the work.
    /// </summary>
    /// <typeparam name="T">Its result.</typeparam>
    /// <exception cref="ObjectDisposedException">The file is closed.</exception>
    public T WhileOpen<T>(Func<FileHandle, T> use)
    {
        Action release = KeepOpen();
        try
        {
            return use(this);
        }
        finally
        {
            release();
        }
    }

    /// <summary>Puts off the closing until the returned action is called, once, on any thread.</summary>
    /// <exception cref="ObjectDisposedException">The file is closed.</exception>
    public Action KeepOpen()
    {
        bool isAdded = false;
        DangerousAddRef(ref isAdded);
        return DangerousRelease;
    }

    /// <summary>Reads at an offset into memory; returns bytes or −errno, may be short.</summary>
    /// <param name="destination">Where the bytes go.</param>
    public unsafe int ReadAt(Span<byte> destination, long offsetBytes)
    {
        fixed (byte* pointer = destination)
        {
            nint count;
            do
            {
                count = Libc.PRead(Fd, pointer, (nuint)destination.Length, offsetBytes);
            }
            while (count < 0 && Libc.LastError == -Errno.EINTR);
            return count < 0 ? Libc.LastError : (int)count;
        }
    }

    /// <summary>Reads at an offset into a scatter list; returns bytes or −errno, may be short.</summary>
    internal int ScatterAt(in IoBuffer list, long offsetBytes) =>
        Libc.Result((int)Libc.PReadVectors(Fd, list.Address, list.Parts, offsetBytes));

    /// <summary>Writes at an offset from memory; returns bytes or −errno, may be short.</summary>
    public unsafe int WriteAt(ReadOnlySpan<byte> source, long offsetBytes)
    {
        fixed (byte* pointer = source)
        {
            nint count;
            do
            {
                count = Libc.PWrite(Fd, pointer, (nuint)source.Length, offsetBytes);
            }
            while (count < 0 && Libc.LastError == -Errno.EINTR);
            return count < 0 ? Libc.LastError : (int)count;
        }
    }

    /// <summary>Syncs a file, or the entries of a directory, to stable media. Returns 0 or −errno.</summary>
    public int Sync() => Libc.Result(Libc.Sync(Fd));

    /// <summary>Syncs the whole filesystem that the file lies on. Returns 0 or −errno.</summary>
    public int SyncFilesystem() => Libc.Result(Libc.SyncFilesystem(Fd));

    /// <summary>
    /// Allocates space for a range of a file, and extends the file if needed. Returns 0 or −errno.
    /// </summary>
    public int Reserve(long offsetBytes, long lengthBytes) =>
        Libc.Fallocate(Fd, 0, offsetBytes, lengthBytes);

    /// <summary>
    /// Allocates space for a range without changing the file's length. Returns 0 or −errno.
    /// </summary>
    public int ReserveAhead(long offsetBytes, long lengthBytes) =>
        Libc.Fallocate(Fd, (int)FallocateModes.KeepSize, offsetBytes, lengthBytes);

    /// <summary>Truncates or extends the file. Returns 0 or −errno.</summary>
    /// <param name="lengthBytes">New length.</param>
    public int Truncate(long lengthBytes) => Libc.Result(Libc.Truncate(Fd, lengthBytes));

    /// <summary>
    /// Makes a range of a block device read as zeros. If the device cannot do that itself, the kernel writes
    /// the zeros, which may take long. Returns 0 or −errno.
    /// </summary>
    /// <param name="offsetBytes">Start; a multiple of the device's block.</param>
    /// <param name="lengthBytes">Length; likewise.</param>
    public int Zero(long offsetBytes, long lengthBytes)
    {
        const int Punch = (int)(FallocateModes.PunchHole | FallocateModes.KeepSize);
        const int Zeros = (int)(FallocateModes.ZeroRange | FallocateModes.KeepSize);
        int result = Libc.Fallocate(Fd, Punch, offsetBytes, lengthBytes);
        return result == -Errno.EOPNOTSUPP
            ? Libc.Fallocate(Fd, Zeros, offsetBytes, lengthBytes) : result;
    }

    /// <summary>
    /// Whether the file has no other opening or mapping in any process, and no further name. False also if
    /// the kernel does not tell. It grants a write lease only to a file's only opening (fcntl(2), "Leases").
    /// </summary>
    /// <param name="names">The hard links that the caller knows of.</param>
    public unsafe bool IsOnlyUser(int names)
    {
        // An opening during the lease raises a signal, and the usual one would end this process.
        if (Libc.FileControl(Fd, Libc.SetSignal, Libc.UrgentSignal) < 0 ||
            Libc.FileControl(Fd, Libc.SetLease, Libc.WriteLease) < 0)
        {
            return false;
        }

        _ = Libc.FileControl(Fd, Libc.SetLease, Libc.NoLease);
        byte empty = 0;
        FileStatus status = default;
        return Libc.Statx(Fd, &empty, FileStatus.EmptyPath, FileStatus.MaskBasic, &status) >= 0 &&
            status.Links == names;
    }

    /// <inheritdoc/>
    protected override bool ReleaseHandle()
    {
        if (UnlocksAtClose)
        {
            _ = Libc.FileLock((int)handle, FileLocks.Unlock);
        }

        return Libc.Close((int)handle) == 0;
    }
}

/// <summary>How a file is opened.</summary>
[Flags]
public enum OpenOptions
{
    /// <summary>Through the page cache, shared.</summary>
    None = 0,
    /// <summary>O_DIRECT: bypass the page cache.</summary>
    Direct = 1,
    /// <summary>O_EXCL on a block device: refused while it is mounted or held exclusively.</summary>
    Exclusive = 2,
}
