namespace Ublk.Uring.Native;

/// <summary>
/// Blocks that files share, on XFS and btrfs. Source: ioctl_ficlonerange(2), and the kernel's
/// Documentation/filesystems/fiemap.rst.
/// </summary>
public static class FileExtents
{
    private const nuint CloneRange = 0x4020940D;
    private const nuint MapExtents = 0xC020660B;
    private const string SharedAttribute = "user.qublk.shared";

    // struct fiemap and struct fiemap_extent, in words of 64 bits.
    private const int HeadWords = 4, ExtentWords = 7, ExtentsAtOnce = 1024;
    private const int MapWords = HeadWords + ExtentsAtOnce * ExtentWords;
    private const int PhysicalAt = 1, LengthAt = 2, FlagsAt = 5;
    private const uint Shared = 0x2000, Encoded = 0x8;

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

    /// <summary>Records that a file is about to share blocks, which Linux before 6.14 cannot tell.</summary>
    public static unsafe void MarkShared(this FileHandle file) =>
        _ = Libc.SetAttribute(file.Fd, SharedAttribute, null, 0, 0);

    internal static unsafe bool IsMarkedShared(this FileHandle file) =>
        Libc.GetAttribute(file.Fd, SharedAttribute, null, 0) >= 0;

    /// <summary>
    /// Whether a result of <see cref="CloneFrom"/> says that these files cannot share blocks.
    /// </summary>
    public static bool IsNotSupported(int result) =>
        -result is Errno.EOPNOTSUPP or Errno.EXDEV or Errno.EINVAL or Errno.ENOTTY or Errno.ENOSYS;

    /// <summary>Whether the filesystem tells where a file's blocks lie, and so which are shared.</summary>
    public static bool HasExtentMap(this FileHandle file) =>
        !IsNotSupported(Map(file, 0, new long[MapWords]));

    /// <summary>Whether a write to a range needs new blocks; false if that cannot be told. Blocks.</summary>
    public static bool NeedsBlocksFor(this BlockImage image, long offsetBytes, long lengthBytes)
    {
        long[] map = new long[MapWords];
        for (long from = offsetBytes, end = offsetBytes + lengthBytes; from < end;)
        {
            int count = Map(image.File, from, map, end - from);
            if (count <= 0)
            {
                return count == 0;
            }

            for (int at = HeadWords; at < HeadWords + count * ExtentWords; at += ExtentWords)
            {
                if (map[at] > from || (map[at + FlagsAt] & Shared) != 0)
                {
                    return true;
                }

                from = map[at] + map[at + LengthAt];
            }
        }

        return false;
    }

    /// <summary>The room that a file takes beyond what another, which need not exist, has.</summary>
    /// <exception cref="IOException">A file cannot be opened.</exception>
    public static long BytesBeyond(string path, string? otherPath) => BytesBeyond(path, [otherPath]);

    /// <summary>
    /// The room that a file takes beyond what others have at the same offsets. Over a chain of clones, each
    /// compared with the next, this counts every block once.
    /// </summary>
    /// <param name="otherPaths">The other files; they need not exist.</param>
    /// <exception cref="IOException">A file cannot be opened.</exception>
    public static long BytesBeyond(string path, ReadOnlySpan<string?> otherPaths)
    {
        long bytes = BlockImage.AllocatedBytesOf(path);
        List<(long Start, long End)> shared = [];
        foreach (string? other in otherPaths)
        {
            shared.AddRange(other is null ? [] : Common(path, other));
        }

        shared.Sort();
        long counted = 0;
        foreach ((long start, long end) in shared)
        {
            bytes -= Math.Max(0, end - Math.Max(start, counted));
            counted = Math.Max(counted, end);
        }

        return Math.Max(0, bytes);
    }

    /// <summary>The ascending ranges in which two files have the same blocks.</summary>
    /// <param name="otherPath">The other file; it need not exist.</param>
    /// <exception cref="IOException">A file cannot be opened.</exception>
    public static IEnumerable<(long Start, long End)> Common(string path, string? otherPath)
    {
        using FileHandle file = FileHandle.Open(path, FileAccess.Read);
        using FileHandle? other = File.Exists(otherPath) ? FileHandle.Open(otherPath, FileAccess.Read) : null;
        using IEnumerator<Extent> theirs = (other is null ? [] : SharedIn(other)).GetEnumerator();
        bool hasMore = theirs.MoveNext();
        foreach (Extent own in SharedIn(file))
        {
            for (; hasMore && theirs.Current.Start < own.End; hasMore = theirs.MoveNext())
            {
                (long start, long end, long shift) = theirs.Current;
                if (shift == own.Shift && end > own.Start)
                {
                    yield return (Math.Max(start, own.Start), Math.Min(end, own.End));
                }

                if (end > own.End)
                {
                    break;
                }
            }
        }
    }

    // Ascending. A filesystem that has no map shares nothing.
    private static IEnumerable<Extent> SharedIn(FileHandle file)
    {
        long[] map = new long[MapWords];
        long from = 0;
        for (int count = ExtentsAtOnce; count == ExtentsAtOnce;)
        {
            count = Map(file, from, map);
            for (int at = HeadWords; at < HeadWords + count * ExtentWords; at += ExtentWords)
            {
                from = map[at] + map[at + LengthAt];
                if ((map[at + FlagsAt] & Shared) != 0)
                {
                    // Only the start of a compressed extent has a place.
                    long place = map[at + PhysicalAt];
                    bool isEncoded = (map[at + FlagsAt] & Encoded) != 0;
                    yield return new Extent(
                        map[at], from, isEncoded ? long.MinValue + place : place - map[at]);
                }
            }
        }
    }

    // Returns the number of extents, or −errno.
    private static unsafe int Map(FileHandle file, long fromBytes, long[] map, long? lengthBytes = null)
    {
        (map[0], map[1]) = (fromBytes, lengthBytes ?? long.MaxValue - fromBytes);
        (map[2], map[3]) = (0, ExtentsAtOnce);
        fixed (long* words = map)
        {
            return Libc.Ioctl(file.Fd, MapExtents, words) < 0 ? Libc.LastError : (int)(map[2] >> 32);
        }
    }

    // A range of a file, and its offset on the disk minus that in the file.
    private readonly record struct Extent(long Start, long End, long Shift);
}
