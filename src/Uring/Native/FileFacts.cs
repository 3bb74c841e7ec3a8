namespace Ublk.Uring.Native;

/// <summary>Tells a file from a later one of the same name. A copy has another identity.</summary>
/// <param name="Inode">Its inode's number, which a filesystem may give out again at once.</param>
/// <param name="BirthNs">When it was created; 0 if its filesystem does not say.</param>
public readonly record struct FileIdentity(ulong Inode, long BirthNs);

/// <summary>What the kernel has in memory of a file. Reading it does not allocate or ask a server.</summary>
/// <param name="IsRegular">Whether it is a regular file.</param>
/// <param name="SizeBytes">Its length, if it is.</param>
/// <param name="Sectors">The space that it takes, in units of 512 bytes.</param>
public readonly record struct FileFacts(FileIdentity Identity, bool IsRegular, long SizeBytes, ulong Sectors)
{
    // Type, inode, size, blocks and birth. Asking for the other times makes the next write update them.
    private const uint Wanted = 0x1 | 0x100 | 0x200 | 0x400 | Birth;
    private const uint Birth = 0x800;
    internal const int DoNotSync = 0x4000;

    /// <summary>The facts of an open file; null after an error.</summary>
    public static FileFacts? Of(FileHandle file) => Read(file.Fd, "\0"u8, FileStatus.EmptyPath);

    /// <summary>The facts of the file at a path; null if there is none, or after an error.</summary>
    /// <param name="path">In UTF-8, with a zero at its end.</param>
    public static FileFacts? At(ReadOnlySpan<byte> path) => Read(Libc.CurrentDirectory, path, 0);

    /// <inheritdoc cref="At(ReadOnlySpan{byte})"/>
    public static FileFacts? At(string path) => At(System.Text.Encoding.UTF8.GetBytes(path + '\0'));

    private static unsafe FileFacts? Read(int directory, ReadOnlySpan<byte> path, int flags)
    {
        const long NsPerSecond = 1_000_000_000;
        FileStatus status = default;
        fixed (byte* name = path)
        {
            if (Libc.Statx(directory, name, flags | DoNotSync, Wanted, &status) < 0)
            {
                return null;
            }
        }

        long birth = (status.Mask & Birth) == 0 ? 0
            : status.Birth.Seconds * NsPerSecond + status.Birth.Nanoseconds;
        return new FileFacts(
            new FileIdentity(status.Inode, birth),
            (status.Mode & FileStatus.TypeMask) == FileStatus.TypeRegular, (long)status.Size, status.Blocks);
    }
}
