namespace Ublk.Uring.Native;

/// <summary>An amount of bytes or inodes.</summary>
/// <param name="Available">What a user other than root can still take.</param>
public readonly record struct UsageCount(long Total, long Used, long Available);

/// <summary>How full a filesystem is.</summary>
public readonly record struct FilesystemUsage(UsageCount Bytes, UsageCount Inodes)
{
    /// <summary>The usage of the filesystem that a path lies on.</summary>
    /// <exception cref="SystemCallException">The kernel refuses.</exception>
    public static FilesystemUsage Of(string path)
    {
        // struct statvfs: block size, unit, then total, free and available units, and the same of inodes.
        Span<long> status = stackalloc long[16];
        _ = Libc.Check($"statvfs {path}", Libc.FilesystemStatus(path, status));
        return new FilesystemUsage(CountOf(status[2..], unit: status[1]), CountOf(status[5..], unit: 1));
    }

    private static UsageCount CountOf(ReadOnlySpan<long> counts, long unit) =>
        new(counts[0] * unit, (counts[0] - counts[1]) * unit, counts[2] * unit);
}
