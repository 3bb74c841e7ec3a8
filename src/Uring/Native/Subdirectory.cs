namespace Ublk.Uring.Native;

/// <summary>Makes a directory, but unlike .NET never its parents, whose disk may be gone.</summary>
public static class Subdirectory
{
    /// <summary>Makes it, unless it exists.</summary>
    /// <exception cref="SystemCallException">It cannot be made.</exception>
    public static void Make(string path, UnixFileMode mode)
    {
        if (Libc.Result(Libc.MakeDirectory(path, (uint)mode)) is < 0 and not -Errno.EEXIST and int error)
        {
            throw new SystemCallException($"mkdir {path}", error);
        }
    }
}
