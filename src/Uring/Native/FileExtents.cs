namespace Ublk.Uring.Native;

/// <summary>
/// Blocks that files share, on XFS and btrfs. Source: ioctl_ficlonerange(2), and the kernel's
/// Documentation/filesystems/fiemap.rst.
/// </summary>
public static class FileExtents
{
    private const nuint CloneRange = 0x4020940D;
    private const nuint MapExtents = 0xC020660B;

    // struct fiemap and struct fiemap_extent, in words of 64 bits.
    private const int HeadWords = 4, ExtentWords = 7, ExtentsAtOnce = 1024;
    private const int LengthAt = 2, FlagsAt = 5;
    private const uint Shared = 0x2000;

    /// <summary>Makes a range share its blocks with the same range of another file.</summary>
    /// <param name="file">The file that changes.</param>
    /// <param name="source">The other file.</param>
    /// <param name="offsetBytes">Start, a multiple of the filesystem's block.</param>
    /// <param name="lengthBytes">Length, likewise.</param>
    /// <returns>0, or −errno.</returns>
    public static unsafe int CloneFrom(
        this FileHandle file, FileHandle source, long offsetBytes, long lengthBytes)
    {
        long* range = stackalloc long[] { source.Fd, offsetBytes, lengthBytes, offsetBytes };
        return Libc.Result(Libc.Ioctl(file.Fd, CloneRange, range));
    }

    /// <summary>
    /// Whether a result of <see cref="CloneFrom"/> says that these files cannot share blocks.
    /// </summary>
    /// <param name="result">The result.</param>
    public static bool IsNotSupported(int result) =>
        -result is Errno.EOPNOTSUPP or Errno.EXDEV or Errno.EINVAL or Errno.ENOTTY or Errno.ENOSYS;

    /// <summary>The room that a file shares with no other, and that deleting it would free.</summary>
    /// <param name="path">The file.</param>
    /// <exception cref="IOException">It cannot be opened.</exception>
    public static unsafe long OwnBytes(string path)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.Read);
        long own = 0;
        fixed (long* map = new long[HeadWords + ExtentsAtOnce * ExtentWords])
        {
            for (long from = 0; ;)
            {
                (map[0], map[1], map[2], map[3]) = (from, long.MaxValue - from, 0, ExtentsAtOnce);
                if (Libc.Ioctl(file.Fd, MapExtents, map) < 0)
                {
                    return BlockImage.AllocatedBytesOf(path);
                }

                int count = (int)(map[2] >> 32);
                for (long* extent = map + HeadWords; extent < map + HeadWords + count * ExtentWords;)
                {
                    own += (extent[FlagsAt] & Shared) == 0 ? extent[LengthAt] : 0;
                    from = extent[0] + extent[LengthAt];
                    extent += ExtentWords;
                }

                if (count < ExtentsAtOnce)
                {
                    return own;
                }
            }
        }
    }
}
