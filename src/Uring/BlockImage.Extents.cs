using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>The data and holes of an image, as its filesystem reports them.</content>
public sealed partial class BlockImage
{
    /// <inheritdoc cref="FileHandle.WhileOpen"/>
    public T WhileOpen<T>(Func<FileHandle, T> use) => File.WhileOpen(use);

    /// <inheritdoc cref="FileHandle.KeepOpen"/>
    public Action KeepOpen() => File.KeepOpen();

    /// <summary>
    /// Finds the next stored byte. Source: lseek(2), SEEK_DATA. A range that was allocated but never written
    /// also counts as a hole: it reads as zeros. This moves the file position, which nothing uses.
    /// </summary>
    /// <param name="offsetBytes">Where to begin.</param>
    /// <param name="dataBytes">
    /// Offset of the first stored byte at or after the start; the size of the image if there is none.
    /// </param>
    /// <returns>False if the filesystem or device does not report holes.</returns>
    public bool TryFindData(long offsetBytes, out long dataBytes)
    {
        dataBytes = Libc.Seek(File.Fd, offsetBytes, Libc.SeekData);
        if (dataBytes >= 0)
        {
            return true;
        }

        bool isAllHole = Libc.LastError == -Errno.ENXIO;
        dataBytes = SizeBytes;
        return isAllHole;
    }

    /// <summary>
    /// Looks for the next hole. Source: lseek(2), SEEK_HOLE; the end of a file counts as one.
    /// </summary>
    /// <param name="offsetBytes">Where to begin.</param>
    /// <param name="holeBytes">Offset of the first byte at or after the start that is not stored.</param>
    /// <returns>False if the filesystem or device does not report holes.</returns>
    public bool TryFindHole(long offsetBytes, out long holeBytes)
    {
        holeBytes = Libc.Seek(File.Fd, offsetBytes, Libc.SeekHole);
        return holeBytes >= 0;
    }
}
