namespace Ublk.Uring.Native;

/// <summary>
/// Tells one mounting of a filesystem from the next within a boot. The number of a mount cannot, because
/// each mount namespace has its own. But ext4, XFS, F2FS and btrfs keep a directory in /sys/fs exactly as
/// long as their superblock lives, and sysfs gives each new directory a new inode number.
/// </summary>
public static class Mounting
{
    // BTRFS_IOC_FS_INFO fills a struct btrfs_ioctl_fs_info_args. Source: linux/btrfs.h.
    private const nuint BtrfsInfo = 0x8400941F;
    private const int BtrfsInfoBytes = 1024, BtrfsIdAt = 16, BtrfsIdBytes = 16;

    /// <summary>A number for the mounting that a file lies on; 0 if its filesystem has none.</summary>
    public static ulong Of(string path)
    {
        if (new DirectoryInfo($"/sys/dev/block/{PathStatus.DeviceOf(path)}").LinkTarget is not { } device)
        {
            return BtrfsIdOf(path) is { } id ? InodeOf($"/sys/fs/btrfs/{id}") : 0;
        }

        foreach (string type in (ReadOnlySpan<string>)["ext4", "xfs", "f2fs"])
        {
            if (InodeOf($"/sys/fs/{type}/{Path.GetFileName(device)}") is > 0 and ulong inode)
            {
                return inode;
            }
        }

        return 0;
    }

    private static ulong InodeOf(string directory) => FileFacts.At(directory)?.Identity.Inode ?? 0;

    // The files of btrfs do not name a block device, because it may have several.
    private static unsafe Guid? BtrfsIdOf(string path)
    {
        if (new DriveInfo(Path.GetFullPath(path)).DriveFormat != "btrfs")
        {
            return null;
        }

        byte* info = stackalloc byte[BtrfsInfoBytes];
        new Span<byte>(info, BtrfsInfoBytes).Clear();
        using FileHandle file = FileHandle.Open(path, FileAccess.Read);
        return Libc.Ioctl(file.Fd, BtrfsInfo, info) < 0
            ? null : new Guid(new ReadOnlySpan<byte>(info + BtrfsIdAt, BtrfsIdBytes), bigEndian: true);
    }
}
