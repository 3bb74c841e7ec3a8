using System.Text;

namespace Ublk.Uring.Native;

/// <summary>
/// Requests that do nothing on other filesystems. XFS answers a write to a shared block by reserving 128 KiB
/// around it, and counts that as used for as long as the file is open. All calls block. Source:
/// ioctl_xfs_fsgeometry(2), ioctl_xfs_fsgetxattr(2), and the kernel's fs/xfs/libxfs/xfs_fs.h.
/// </summary>
public static class Xfs
{
    private const nuint GetGeometry = 0x8100587E, GetLabel = 0x81009431, FreeReserved = 0x8080583A;
    private const nuint GetAttributes = 0x801C581F, SetAttributes = 0x401C5820;

    // In words of 32 bits: struct xfs_fsop_geom, which begins with the block size; struct fsxattr, which
    // begins with its flags; and struct xfs_fs_eofblocks, which begins with a version and flags.
    private const int GeometryWords = 64, AttributeWords = 7, FreeWords = 32;
    private const int ExtentsAt = 2, HintAt = 4, LabelBytes = 256;
    private const uint HasHint = 0x10000, FreeVersion = 1, AlsoOpenFiles = 1;

    /// <summary>
    /// Makes a write to a shared block of a file reserve only that block, unless the file has a hint already.
    /// </summary>
    /// <returns>Whether it has set the hint.</returns>
    public static unsafe bool LimitReservations(FileHandle file)
    {
        uint* attributes = stackalloc uint[AttributeWords];
        if (BlockBytesOf(file) is not { } blockBytes || Libc.Ioctl(file.Fd, GetAttributes, attributes) < 0 ||
            (attributes[0] & HasHint) != 0)
        {
            return false;
        }

        attributes[0] |= HasHint;
        attributes[HintAt] = blockBytes;
        return Libc.Ioctl(file.Fd, SetAttributes, attributes) == 0;
    }

    /// <summary>
    /// Frees what the filesystem of a path has reserved, except for files that are being written at this
    /// moment. It needs CAP_SYS_ADMIN.
    /// </summary>
    /// <returns>Whether the filesystem has done that.</returns>
    public static unsafe bool ReleaseReservations(string path)
    {
        using FileHandle? file = Open(path);
        uint* request = stackalloc uint[FreeWords];
        new Span<uint>(request, FreeWords).Clear();
        (request[0], request[1]) = (FreeVersion, AlsoOpenFiles);
        return file is not null && Libc.Ioctl(file.Fd, FreeReserved, request) == 0;
    }

    /// <summary>The number of a file's extents; null if it is not on XFS, or after an error.</summary>
    public static unsafe long? ExtentsOf(string path)
    {
        using FileHandle? file = Open(path);
        uint* attributes = stackalloc uint[AttributeWords];
        return file is null || Libc.Ioctl(file.Fd, GetAttributes, attributes) < 0
            ? null : attributes[ExtentsAt];
    }

    /// <summary>The label of the filesystem of a path; null if that is no XFS, or after an error.</summary>
    public static unsafe string? LabelOf(string path)
    {
        using FileHandle? file = Open(path);
        byte* label = stackalloc byte[LabelBytes];
        var bytes = new Span<byte>(label, LabelBytes);
        bytes.Clear();
        return file is null || Libc.Ioctl(file.Fd, GetLabel, label) < 0 ? null
            : Encoding.UTF8.GetString(bytes.TrimEnd((byte)0));
    }

    // Null unless the path is on XFS.
    private static FileHandle? Open(string path)
    {
        _ = FileHandle.TryOpen(path, FileAccess.Read, OpenOptions.None, out FileHandle? file);
        if (file is not null && BlockBytesOf(file) is not null)
        {
            return file;
        }

        file?.Dispose();
        return null;
    }

    private static unsafe uint? BlockBytesOf(FileHandle file)
    {
        uint* geometry = stackalloc uint[GeometryWords];
        return Libc.Ioctl(file.Fd, GetGeometry, geometry) < 0 ? null : geometry[0];
    }
}
