namespace Ublk.Uring.Native;

/// <summary>
/// The ranges of a file that were never written, and so read as zeros. They may be allocated. Source:
/// lseek(2). A filesystem that does not report them has none.
/// </summary>
public static class FileHoles
{
    /// <summary>Whether a range lies entirely in a hole.</summary>
    /// <param name="file">The file; its position moves.</param>
    /// <param name="offsetBytes">Start.</param>
    /// <param name="lengthBytes">Length, above 0.</param>
    public static bool IsHole(this FileHandle file, long offsetBytes, long lengthBytes)
    {
        long data = Libc.Seek(file.Fd, offsetBytes, Libc.SeekData);
        return data < 0 ? Libc.LastError == -Errno.ENXIO : data >= offsetBytes + lengthBytes;
    }
}
