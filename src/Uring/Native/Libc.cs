using System.Runtime.InteropServices;

namespace Ublk.Uring.Native;

/// <summary>
/// Every system call of the product. Nothing is marked SuppressGCTransition: a call that blocks in that
/// mode would stop a garbage collection, and the gain is not measurable.
/// </summary>
internal static unsafe partial class Libc
{
    private const long SysPidfdSendSignal = 424;
    private const long SysIoUringSetup = 425;
    private const long SysIoUringEnter = 426;
    private const long SysIoUringRegister = 427;
    private const long SysFsOpen = 430;
    private const long SysFsConfig = 431;
    private const long SysPidfdOpen = 434;

    public const int ReadOnly = 0;
    public const int ReadWrite = 2;
    public const int Exclusive = 0x80;
    private const int DirectOnX64 = 0x4000;
    private const int DirectOnArm64 = 0x10000;
    public const int NoAccessTime = 0x40000;
    public const int CloseOnExec = 0x80000;
    public const int NonBlocking = 0x800;

    /// <summary>F_GETFL and F_SETFL of fcntl(2).</summary>
    public const int GetFlags = 3;
    public const int SetFlags = 4;

    /// <summary>F_SETSIG and F_SETLEASE of fcntl(2), F_WRLCK and F_UNLCK, and SIGURG.</summary>
    public const int SetSignal = 10;
    public const int SetLease = 1024;
    public const int WriteLease = 1;
    public const int NoLease = 2;
    public const int UrgentSignal = 23;

    /// <summary>AT_FDCWD: relative paths start at the working directory.</summary>
    public const int CurrentDirectory = -100;

    /// <summary>SEEK_DATA and SEEK_HOLE of lseek(2).</summary>
    public const int SeekData = 3;
    public const int SeekHole = 4;

    public const int ProtectNone = 0;
    public const int ProtectRead = 1;
    public const int ProtectWrite = 2;
    public const int MapShared = 1;
    public const int MapPrivate = 2;
    public const int MapFixed = 0x10;
    public const int MapAnonymous = 0x20;
    public const int MapNoReserve = 0x4000;
    public const int MapPopulate = 0x8000;

    [LibraryImport("libc", EntryPoint = "syscall", SetLastError = true)]
    private static partial long SystemCall(long number, long a, long b, long c, long d, long e, long f);

    [LibraryImport("libc", EntryPoint = "open", SetLastError = true)]
    private static partial int OpenRaw(byte* path, int flags, uint mode);

    [LibraryImport("libc", EntryPoint = "close")]
    public static partial int Close(int fd);

    [LibraryImport("libc", EntryPoint = "mmap64", SetLastError = true)]
    public static partial nint Map(
        nint address, nuint length, int protection, int flags, int fd, long offset);

    [LibraryImport("libc", EntryPoint = "munmap")]
    public static partial int Unmap(nint address, nuint length);

    [LibraryImport("libc", EntryPoint = "madvise", SetLastError = true)]
    public static partial int Advise(nint address, nuint length, int advice);

    [LibraryImport("libc", EntryPoint = "mlock", SetLastError = true)]
    public static partial int Lock(nint address, nuint length);

    [LibraryImport("libc", EntryPoint = "munlock")]
    public static partial int Unlock(nint address, nuint length);

    [LibraryImport("libc", EntryPoint = "mlockall", SetLastError = true)]
    public static partial int LockAll(int flags);

    [LibraryImport("libc", EntryPoint = "mallopt")]
    public static partial int SetAllocatorOption(int option, int value);

    [LibraryImport("libc", EntryPoint = "getrlimit64", SetLastError = true)]
    public static partial int GetLimit(int resource, long* softAndHard);

    [LibraryImport("libc", EntryPoint = "pread64", SetLastError = true)]
    public static partial nint PRead(int fd, void* buffer, nuint length, long offset);

    [LibraryImport("libc", EntryPoint = "preadv64", SetLastError = true)]
    public static partial nint PReadVectors(int fd, ulong vectors, int count, long offset);

    [LibraryImport("libc", EntryPoint = "pwrite64", SetLastError = true)]
    public static partial nint PWrite(int fd, void* buffer, nuint length, long offset);

    [LibraryImport("libc", EntryPoint = "lseek64", SetLastError = true)]
    public static partial long Seek(int fd, long offset, int whence);

    [LibraryImport("libc", EntryPoint = "eventfd", SetLastError = true)]
    public static partial int EventFd(uint initial, int flags);

    [LibraryImport("libc", EntryPoint = "write", SetLastError = true)]
    public static partial nint Write(int fd, void* buffer, nuint length);

    [LibraryImport("libc", EntryPoint = "socket", SetLastError = true)]
    public static partial int Socket(int family, int type, int protocol);

    [LibraryImport("libc", EntryPoint = "recvmsg", SetLastError = true)]
    public static partial nint ReceiveMessage(int fd, void* message, int flags);

    [LibraryImport("libc", EntryPoint = "sendmsg", SetLastError = true)]
    public static partial nint SendMessage(int fd, void* message, int flags);

    [LibraryImport("libc", EntryPoint = "memfd_create", SetLastError = true,
        StringMarshalling = StringMarshalling.Utf8)]
    public static partial int MemoryFd(string name, uint flags);

    [LibraryImport("libc", EntryPoint = "sigaction", SetLastError = true)]
    public static partial int SetSignalAction(int signal, ReadOnlySpan<long> action, nint former);

    [LibraryImport("libc", EntryPoint = "statvfs64", SetLastError = true,
        StringMarshalling = StringMarshalling.Utf8)]
    public static partial int FilesystemStatus(string path, Span<long> status);

    [LibraryImport("libc", EntryPoint = "ioctl", SetLastError = true)]
    public static partial int Ioctl(int fd, nuint request, void* argument);

    [LibraryImport("libc", EntryPoint = "fcntl", SetLastError = true)]
    public static partial int FileControl(int fd, int command, nint argument);

    [LibraryImport("libc", EntryPoint = "flock", SetLastError = true)]
    public static partial int FileLock(int fd, int operation);

    [LibraryImport("libc", EntryPoint = "fallocate64", SetLastError = true)]
    private static partial int FallocateOnce(int fd, int mode, long offset, long length);

    [LibraryImport("libc", EntryPoint = "ftruncate64", SetLastError = true)]
    public static partial int Truncate(int fd, long length);

    [LibraryImport("libc", EntryPoint = "fsync", SetLastError = true)]
    public static partial int Sync(int fd);

    [LibraryImport("libc", EntryPoint = "syncfs", SetLastError = true)]
    public static partial int SyncFilesystem(int fd);

    [LibraryImport("libc", EntryPoint = "posix_fadvise64")]
    public static partial int Advise(int fd, long offset, long length, int advice);

    [LibraryImport("libc", EntryPoint = "fgetxattr", StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint GetAttribute(int fd, string name, byte* value, nuint length);

    [LibraryImport("libc", EntryPoint = "link", SetLastError = true,
        StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Link(string existing, string path);

    [LibraryImport("libc", EntryPoint = "utimensat", SetLastError = true,
        StringMarshalling = StringMarshalling.Utf8)]
    public static partial int SetTimes(int fd, string path, void* times, int flags);

    [LibraryImport("libc", EntryPoint = "fsetxattr", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int SetAttribute(int fd, string name, byte* value, nuint length, int flags);

    [LibraryImport(
        "libc", EntryPoint = "access", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int Access(string path, int mode);

    [LibraryImport(
        "libc", EntryPoint = "getxattr", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial nint GetAttributeAt(string path, string name, nint value, nuint size);

    [LibraryImport(
        "libc", EntryPoint = "mkdir", SetLastError = true, StringMarshalling = StringMarshalling.Utf8)]
    public static partial int MakeDirectory(string path, uint mode);

    [LibraryImport("libc", EntryPoint = "statx", SetLastError = true)]
    public static partial int Statx(int fd, byte* path, int flags, uint mask, FileStatus* status);

    [LibraryImport("libc", EntryPoint = "prctl", SetLastError = true)]
    public static partial int ProcessControl(int option, nuint a, nuint b, nuint c, nuint d);

    [LibraryImport("libc", EntryPoint = "sched_setaffinity", SetLastError = true)]
    public static partial int SetAffinity(int thread, nuint size, ulong* mask);

    [LibraryImport("libc", EntryPoint = "execve", SetLastError = true)]
    public static partial int Execute(byte* path, byte** arguments, byte** environment);

    [LibraryImport("libc", EntryPoint = "setenv", StringMarshalling = StringMarshalling.Utf8)]
    public static partial int SetVariable(string name, string value, int overwrite);

    [LibraryImport("libc", EntryPoint = "kill", SetLastError = true)]
    public static partial int Signal(int process, int signal);

    [LibraryImport("libc", EntryPoint = "setsid", SetLastError = true)]
    public static partial int NewSession();

    [LibraryImport("libc", EntryPoint = "geteuid")]
    public static partial uint EffectiveUser();

    [LibraryImport("libc", EntryPoint = "clock_gettime")]
    public static partial int GetTime(int clock, Span<long> time);

    public static long NanosecondsOf(int clock)
    {
        Span<long> time = stackalloc long[2];
        _ = GetTime(clock, time);
        return (time[0] * 1_000_000_000) + time[1];
    }

    [LibraryImport("libc", EntryPoint = "timer_create", SetLastError = true)]
    public static partial int CreateTimer(int clock, ReadOnlySpan<int> notice, out nint timer);

    [LibraryImport("libc", EntryPoint = "timer_settime", SetLastError = true)]
    public static partial int SetTimer(nint timer, int flags, ReadOnlySpan<long> times, nint former);

    [LibraryImport("libc", EntryPoint = "timer_delete")]
    public static partial int DeleteTimer(nint timer);

    /// <summary>O_DIRECT, the one constant here that depends on the processor.</summary>
    public static int Direct =>
        RuntimeInformation.ProcessArchitecture == Architecture.Arm64 ? DirectOnArm64 : DirectOnX64;

    public static int LastError => -Marshal.GetLastPInvokeError();

    /// <summary>Result of a call that returns −1 with errno: the value, or −errno.</summary>
    public static int Result(int value) => value == -1 ? LastError : value;

    /// <summary>The value of a call, or an exception with what was tried.</summary>
    public static int Check(string what, int value) =>
        value == -1 ? throw new SystemCallException(what, LastError) : value;

    public static int RingSetup(uint entries, void* parameters) =>
        (int)Checked(SystemCall(SysIoUringSetup, entries, (long)parameters, 0, 0, 0, 0));

    public static int RingEnter(int fd, uint submit, uint wait, uint flags, void* argument, nuint size) =>
        (int)Checked(SystemCall(
            SysIoUringEnter, fd, submit, wait, flags, (long)argument, (long)size));

    public static int RingRegister(int fd, uint opcode, void* argument, uint count) =>
        (int)Checked(SystemCall(SysIoUringRegister, fd, opcode, (long)argument, count, 0, 0));

    public static int OpenProcess(int process) =>
        (int)Checked(SystemCall(SysPidfdOpen, process, 0, 0, 0, 0, 0));

    public static int SendSignal(int fd, int signal) =>
        (int)Checked(SystemCall(SysPidfdSendSignal, fd, signal, 0, 0, 0, 0));

    public static int OpenFilesystem(byte* type, uint flags) =>
        (int)Checked(SystemCall(SysFsOpen, (long)type, flags, 0, 0, 0, 0));

    public static int ConfigureFilesystem(int fd, uint command, byte* key, byte* value) =>
        (int)Checked(SystemCall(SysFsConfig, fd, command, (long)key, (long)value, 0, 0));

    /// <summary>fallocate(2), retried if a signal interrupts it; 0 or −errno.</summary>
    public static int Fallocate(int fd, int mode, long offset, long length)
    {
        int result;
        do
        {
            result = Result(FallocateOnce(fd, mode, offset, length));
        }
        while (result == -Errno.EINTR);
        return result;
    }

    public static int Open(string path, int flags, uint mode = 0)
    {
        nint text = Marshal.StringToCoTaskMemUTF8(path);
        try
        {
            return Result(OpenRaw((byte*)text, flags | CloseOnExec, mode));
        }
        finally
        {
            Marshal.FreeCoTaskMem(text);
        }
    }

    private static long Checked(long value) => value == -1 ? LastError : value;
}

/// <summary><c>struct statx</c>, 256 bytes; the members in use.</summary>
[StructLayout(LayoutKind.Explicit, Size = 256)]
internal struct FileStatus
{
    public const uint MaskType = 0x1;
    public const uint MaskBasic = 0x7FF;
    public const uint MaskMount = 0x1000;
    public const uint MaskDirectAlign = 0x2000;
    public const uint MaskDirectReadAlign = 0x20000;
    public const int EmptyPath = 0x1000;
    public const ushort TypeMask = 0xF000;
    public const ushort TypeBlockDevice = 0x6000;
    public const ushort TypeRegular = 0x8000;
    public const ushort TypeSocket = 0xC000;

    [FieldOffset(0)] public uint Mask;
    [FieldOffset(4)] public uint BlockBytes;
    [FieldOffset(16)] public uint Links;
    [FieldOffset(28)] public ushort Mode;
    [FieldOffset(32)] public ulong Inode;
    [FieldOffset(40)] public ulong Size;
    [FieldOffset(48)] public ulong Blocks;
    [FieldOffset(80)] public FileTime Birth;
    [FieldOffset(96)] public FileTime Change;
    [FieldOffset(128)] public uint DeviceMajorOfNode;
    [FieldOffset(132)] public uint DeviceMinorOfNode;
    [FieldOffset(136)] public uint DeviceMajor;
    [FieldOffset(140)] public uint DeviceMinor;
    [FieldOffset(144)] public ulong Mount;
    [FieldOffset(152)] public uint DirectMemoryAlign;
    [FieldOffset(156)] public uint DirectOffsetAlign;
    [FieldOffset(180)] public uint DirectReadOffsetAlign;
}

/// <summary><c>struct statx_timestamp</c>.</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct FileTime(long Seconds, uint Nanoseconds, int Reserved);
