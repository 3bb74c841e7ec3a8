namespace Ublk.Uring.Native;

/// <summary>
/// The ranges of a file that were never written, and so read as zeros. They may be allocated. Source:
/// lseek(2). A filesystem that does not report them has none.
/// </summary>
public static class FileHoles
{
    /// <summary>Whether a range lies entirely in a hole.</summary>
    /// <param name="file">The file; its position moves.</param>
    /// <param name="lengthBytes">Length, above 0.</param>
    public static bool IsHole(this FileHandle file, long offsetBytes, long lengthBytes) =>
        file.NextData(offsetBytes) >= offsetBytes + lengthBytes;

    /// <summary>The first offset from a given one that may hold data; the maximum if there is none.</summary>
    /// <param name="file">The file; its position moves.</param>
    /// <param name="offsetBytes">Where to begin.</param>
    public static long NextData(this FileHandle file, long offsetBytes)
    {
        long data = Libc.Seek(file.Fd, offsetBytes, Libc.SeekData);
        if (data >= 0)
        {
            return data;
        }

        return Libc.LastError == -Errno.ENXIO ? long.MaxValue : offsetBytes;
    }

    /// <summary>
    /// The first offset from a given one that is in a hole; the maximum if that is unknown.
    /// </summary>
    /// <param name="file">The file; its position moves.</param>
    /// <param name="offsetBytes">Where to begin.</param>
    public static long NextHole(this FileHandle file, long offsetBytes) =>
        Libc.Seek(file.Fd, offsetBytes, Libc.SeekHole) is >= 0 and var hole ? hole : long.MaxValue;
}
