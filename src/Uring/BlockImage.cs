using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>Whether reads and writes of an image bypass the page cache.</summary>
public enum DirectMode
{
    /// <summary>Direct if the filesystem supports it, otherwise through the page cache.</summary>
    Auto,
    /// <summary>Direct, or refuse.</summary>
    On,
    /// <summary>Through the page cache.</summary>
    Off,
}

/// <summary>
/// An opened and locked raw image, a regular file or a block device, with its properties. The lock belongs to
/// the open file: if a process is killed, the lock is released only after the kernel has finished the
/// requests in flight, so the next owner never races them.
/// </summary>
public sealed partial class BlockImage : IDisposable
{
    private const int SectorBytes = 512;
    private const nuint BlkGetSize64 = 0x80081272;
    private const nuint BlkSectorSize = 0x1268;
    private const nuint BlkPhysicalSectorSize = 0x127B;
    private const nuint BlkReadOnly = 0x125E;

    private BlockImage(string path, FileHandle file)
    {
        Path = path;
        File = file;
        Budget = RequestBudget.Of(path);
    }

    /// <summary>Path as given.</summary>
    public string Path { get; }

    /// <summary>Size in bytes, as last read; see <see cref="RefreshSize"/>.</summary>
    public long SizeBytes { get; private set; }

    /// <summary>A block device, not a file.</summary>
    public bool IsBlockDevice { get; private set; }

    /// <summary>Opened with O_DIRECT, which bypasses the page cache.</summary>
    public bool IsDirect { get; private set; }

    /// <summary>Opened for reading only.</summary>
    public bool IsReadOnly { get; private set; }

    /// <summary>
    /// Offsets and lengths must be multiples of this, a power of two; 1 through the page cache.
    /// </summary>
    public int DirectAlignBytes { get; private set; } = 1;

    /// <summary>The same for reads alone, which may be smaller if the file shares blocks.</summary>
    public int ReadAlignBytes { get; private set; }

    /// <summary>The type of its filesystem, such as xfs; null for a block device.</summary>
    public string? Filesystem { get; private set; }

    /// <summary>Memory addresses must be multiples of this.</summary>
    public int MemoryAlignBytes { get; private set; } = 1;

    /// <summary>Smallest unit the medium writes without reading first, in bytes.</summary>
    public int PhysicalBlockBytes { get; private set; } = 4096;

    /// <summary>Whether ranges can be turned into holes that read as zeros.</summary>
    public bool CanPunchHole { get; private set; }

    /// <summary>Whether reads go through the page cache. On tmpfs, direct ones do too.</summary>
    public bool IsCached => !IsDirect || IsInMemory;

    /// <summary>Whether it is on tmpfs, where no operation waits for a disk.</summary>
    internal bool IsInMemory => Filesystem == "tmpfs";

    /// <summary>
    /// Whether a write may wait for the journal while it is submitted. ext4 does so when it updates the
    /// file's time; on XFS and through the page cache, the kernel hands such a write to a worker.
    /// </summary>
    internal bool WritesNeedJournal => IsDirect && Filesystem is not (null or "xfs");

    internal RequestBudget Budget { get; }

    internal FileHandle File { get; }

    /// <summary>Opens and locks an image.</summary>
    /// <param name="path">Regular file or block device.</param>
    /// <param name="readOnly">Whether writing is refused.</param>
    /// <param name="direct">Whether to bypass the page cache.</param>
    /// <param name="isShared">Whether others may lock it too, if they also share it.</param>
    /// <exception cref="BlockImageException">Gives the cause and remedy.</exception>
    public static BlockImage Open(string path, bool readOnly, DirectMode direct, bool isShared = false)
    {
        FileStatus status = StatusOf(path);
        int type = status.Mode & FileStatus.TypeMask;
        bool isDevice = type == FileStatus.TypeBlockDevice;
        if (!isDevice && type != FileStatus.TypeRegular)
        {
            throw new BlockImageException(BlockImageError.WrongType,
                $"{path} is neither a regular file nor a block device");
        }

        direct = Possible(path, direct, status, isDevice);
        FileHandle file = OpenFile(path, readOnly, direct, isDevice, out bool isDirect);
        var image = new BlockImage(path, file)
        {
            IsBlockDevice = isDevice,
            IsDirect = isDirect,
            IsReadOnly = readOnly,
        };
        try
        {
            image.Lock(isShared);
            image.KeepAccessTime();
            image.RefreshSize();
            image.ReadProperties(status);
            return image;
        }
        catch
        {
            image.Dispose();
            throw;
        }
    }

    /// <summary>Bytes that a file takes on its disk: holes take none.</summary>
    /// <exception cref="BlockImageException">The file's status cannot be read.</exception>
    public static long AllocatedBytesOf(string path) => (long)StatusOf(path).Blocks * SectorBytes;

    /// <summary>Reads the size again: another process may have grown the image.</summary>
    /// <exception cref="BlockImageException">The size cannot be read.</exception>
    public unsafe long RefreshSize()
    {
        if (IsBlockDevice)
        {
            ulong size = 0;
            int result = Libc.Result(Libc.Ioctl(File.Fd, BlkGetSize64, &size));
            ThrowIfFailed(result, "read the size of");
            return SizeBytes = (long)size;
        }

        FileStatus status = default;
        byte empty = 0;
        ThrowIfFailed(
            Libc.Result(Libc.Statx(File.Fd, &empty, FileStatus.EmptyPath, FileStatus.MaskBasic, &status)),
            "read the size of");
        return SizeBytes = (long)status.Size; // Not read back: another loop may store an older size.
    }

    /// <summary>
    /// The kernel's sequence number of the disk that holds an image. It changes if the disk is replaced, or
    /// removed and reconnected. 0 if there is none (network and some virtual filesystems).
    /// </summary>
    /// <exception cref="BlockImageException">The path does not exist.</exception>
    public static ulong BackingInstanceOf(string path)
    {
        FileStatus status = StatusOf(path);
        bool isDevice = (status.Mode & FileStatus.TypeMask) == FileStatus.TypeBlockDevice;
        string node = isDevice
            ? $"/sys/dev/block/{status.DeviceMajorOfNode}:{status.DeviceMinorOfNode}"
            : $"/sys/dev/block/{status.DeviceMajor}:{status.DeviceMinor}";
        Span<byte> text = stackalloc byte[32];

        // A partition has the number of its disk, one directory up.
        foreach (string name in (ReadOnlySpan<string>)["/diskseq", "/../diskseq"])
        {
            _ = FileHandle.TryOpen(node + name, FileAccess.Read, OpenOptions.None, out FileHandle? file);
            using (file)
            {
                int length = file?.ReadAt(text, 0) ?? 0;
                if (length > 0 && ulong.TryParse(text[..length].TrimEnd((byte)'\n'), out ulong number))
                {
                    return number;
                }
            }
        }

        return 0;
    }

    /// <summary>Sets the size of a regular file that is served as a raw disk.</summary>
    /// <param name="sizeBytes">New size; growing adds a hole.</param>
    /// <exception cref="BlockImageException">When the system refuses.</exception>
    public static void Resize(string path, long sizeBytes)
    {
        using FileHandle file = Opened(path, FileAccess.ReadWrite, OpenOptions.None);
        int result = Libc.Result(Libc.Truncate(file.Fd, sizeBytes));
        if (result < 0)
        {
            throw Failure(path, result, "resize");
        }

        _ = TryMark(file, path, sizeBytes); // Its server has warned if the file takes no mark.
    }

    /// <summary>Whether a path names a regular file, which can be resized.</summary>
    /// <exception cref="BlockImageException">The path does not exist.</exception>
    public static bool IsRegularFile(string path) =>
        (StatusOf(path).Mode & FileStatus.TypeMask) == FileStatus.TypeRegular;

    /// <summary>Reads a few bytes on the caller's thread; fewer at the end, none after an error.</summary>
    public byte[] Peek(long offsetBytes, int lengthBytes)
    {
        int block = PhysicalBlockBytes, skipped = (int)(offsetBytes % block);
        using MemoryMapping aligned =
            MemoryMapping.Allocate((skipped + lengthBytes + block - 1) / block * block);
        int read = File.ReadAt(aligned.Bytes, offsetBytes - skipped);
        return [.. aligned.Bytes.Slice(skipped, Math.Clamp(read - skipped, 0, lengthBytes))];
    }

    /// <inheritdoc/>
    public void Dispose() => File.Dispose();

    private static FileHandle OpenFile(
        string path, bool readOnly, DirectMode direct, bool isDevice, out bool isDirect)
    {
        FileAccess access = readOnly ? FileAccess.Read : FileAccess.ReadWrite;
        OpenOptions options = isDevice ? OpenOptions.Exclusive : OpenOptions.None;
        isDirect = direct != DirectMode.Off;
        if (!isDirect)
        {
            return Opened(path, access, options);
        }

        int result = FileHandle.TryOpen(path, access, options | OpenOptions.Direct, out FileHandle? file);
        if (file is not null)
        {
            return file;
        }

        if (result != -Errno.EINVAL)
        {
            throw Failure(path, result, "open");
        }

        if (direct == DirectMode.On)
        {
            throw NotDirect(path);
        }

        isDirect = false;
        return Opened(path, access, options);
    }

    // A filesystem may accept O_DIRECT and still report, by an alignment of 0, that this file lacks it.
    private static DirectMode Possible(
        string path, DirectMode wanted, in FileStatus status, bool isDevice)
    {
        bool isImpossible = !isDevice && (status.Mask & FileStatus.MaskDirectAlign) != 0 &&
            status.DirectOffsetAlign == 0;
        if (!isImpossible || wanted == DirectMode.Off)
        {
            return wanted;
        }

        return wanted == DirectMode.Auto ? DirectMode.Off : throw NotDirect(path);
    }

    private static BlockImageException NotDirect(string path) => new(BlockImageError.NotDirect,
        $"{path}: this filesystem cannot bypass the page cache (O_DIRECT); " +
        "use --direct off or another filesystem");

    private static FileHandle Opened(string path, FileAccess access, OpenOptions options)
    {
        int result = FileHandle.TryOpen(path, access, options, out FileHandle? file);
        return file ?? throw Failure(path, result, "open");
    }

    private static FileStatus StatusOf(string path)
    {
        int result = PathStatus.Read(path, out FileStatus status);
        return result < 0 ? throw Failure(path, result, "open") : status;
    }

    private static BlockImageException Failure(string path, int result, string verb)
    {
        string cause = $"cannot {verb} {path}: {Errno.Describe(result)}";
        return -result switch
        {
            Errno.ENOENT => new(BlockImageError.Missing, $"{path} does not exist"),
            Errno.EACCES or Errno.EPERM => new(BlockImageError.NoPermission, cause),
            Errno.EROFS =>
                new(BlockImageError.NoPermission, $"{cause}; use --read-only") { IsReadOnly = true },
            Errno.EBUSY => new(BlockImageError.Busy, $"{path} is in use (mounted or held exclusively)"),
            Errno.ENOSPC or Errno.EDQUOT => new(BlockImageError.NoSpace, cause),
            _ => new(BlockImageError.Failed, cause) { HResult = -result },
        };
    }

    private void ThrowIfFailed(int result, string verb)
    {
        if (result < 0)
        {
            throw Failure(Path, result, verb);
        }
    }

    private void Lock(bool isShared)
    {
        int result = File.TryLock(isExclusive: !isShared);
        if (result == -Errno.EAGAIN)
        {
            throw new BlockImageException(BlockImageError.Busy,
                $"{Path} is locked by another process (is it attached already? see: qublk local list)");
        }

        ThrowIfFailed(result, "lock");
        File.UnlocksAtClose = true;
    }

    // A read that updates it waits for the journal. The kernel allows this only to the file's owner.
    private void KeepAccessTime() => _ = Libc.FileControl(
        File.Fd, Libc.SetFlags, Libc.FileControl(File.Fd, Libc.GetFlags, 0) | Libc.NoAccessTime);

    private unsafe void ReadProperties(in FileStatus status)
    {
        if (IsBlockDevice)
        {
            int sector = 0, physical = 0, readOnly = 0;
            ThrowIfFailed(Libc.Result(Libc.Ioctl(File.Fd, BlkSectorSize, &sector)), "inspect");
            ThrowIfFailed(Libc.Result(Libc.Ioctl(File.Fd, BlkPhysicalSectorSize, &physical)), "inspect");
            ThrowIfFailed(Libc.Result(Libc.Ioctl(File.Fd, BlkReadOnly, &readOnly)), "inspect");
            PhysicalBlockBytes = Math.Max(physical, sector);
            DirectAlignBytes = IsDirect ? sector : 1;
            MemoryAlignBytes = IsDirect ? SectorBytes : 1;
            if (readOnly != 0 && !IsReadOnly)
            {
                throw new BlockImageException(
                    BlockImageError.NoPermission, $"{Path} is read-only; use --read-only");
            }
        }
        else if (IsDirect)
        {
            // A filesystem that reports no alignment (before 6.1) works with its logical sectors.
            bool isTold = (status.Mask & FileStatus.MaskDirectAlign) != 0;
            DirectAlignBytes = isTold ? (int)status.DirectOffsetAlign : SectorBytes;
            MemoryAlignBytes = isTold ? (int)status.DirectMemoryAlign : SectorBytes;
            PhysicalBlockBytes = Math.Max(PhysicalBlockBytes, DirectAlignBytes);
        }

        ReadAlignBytes = IsDirect && status.DirectReadOffsetAlign > 0
            ? (int)status.DirectReadOffsetAlign : DirectAlignBytes;
        _hasShared = ReadAlignBytes < DirectAlignBytes || File.IsMarkedShared();
        Filesystem = IsBlockDevice ? null : new DriveInfo(System.IO.Path.GetFullPath(Path)).DriveFormat;
        CanPunchHole = !IsReadOnly && ProbePunchHole();
    }

    // Punching beyond the end of a file changes nothing, so it is a safe probe. A block device has no such
    // range, so read sysfs instead.
    private bool ProbePunchHole()
    {
        if (!IsBlockDevice)
        {
            const long Page = 4096;
            long end = (SizeBytes + Page - 1) / Page * Page;
            return Libc.Fallocate(File.Fd,
                (int)(FallocateModes.PunchHole | FallocateModes.KeepSize), end, Page) == 0;
        }

        FileStatus status = StatusOf(Path);
        string device = $"/sys/dev/block/{status.DeviceMajorOfNode}:{status.DeviceMinorOfNode}";
        try
        {
            // A partition has no queue of its own; it lies in the directory of its disk.
            string disk = System.IO.File.Exists($"{device}/partition")
                ? $"{Directory.ResolveLinkTarget(device, returnFinalTarget: true)!.FullName}/.." : device;
            string text = System.IO.File.ReadAllText($"{disk}/queue/write_zeroes_max_bytes");
            return long.TryParse(text.Trim(), out long bytes) && bytes > 0;
        }
        catch (IOException)
        {
            return false; // Without sysfs, the device is served without discard.
        }
    }
}

/// <summary>Why an image cannot be used.</summary>
public enum BlockImageError
{
    /// <summary>Another failure; the message includes the system's error.</summary>
    Failed,
    /// <summary>No such file.</summary>
    Missing,
    /// <summary>Not a file or block device.</summary>
    WrongType,
    /// <summary>No permission, or read-only.</summary>
    NoPermission,
    /// <summary>Locked, mounted or held by another process.</summary>
    Busy,
    /// <summary>O_DIRECT is not possible.</summary>
    NotDirect,
    /// <summary>No space.</summary>
    NoSpace,
    /// <summary>The size is zero or not a whole number of blocks.</summary>
    WrongSize,
}

/// <summary>An image cannot be used; the message gives the cause and remedy.</summary>
public sealed class BlockImageException(BlockImageError error, string message) : IOException(message)
{
    /// <summary>Kind.</summary>
    public BlockImageError Error { get; } = error;

    /// <summary>Whether its filesystem is read-only, for example after disk errors.</summary>
    public bool IsReadOnly { get; init; }
}
