using Ublk.Uring.Native;

namespace Ublk.Node.Common;

/// <summary>Small files that are there as a whole, as before or as after, whatever happens.</summary>
internal static class DurableFile
{
    /// <summary>Writes bytes beside a file, makes them durable, and puts them in its place.</summary>
    /// <param name="path">The file, or where it is to be.</param>
    /// <param name="bytes">What it is to hold.</param>
    /// <param name="mode">Who may do what with it.</param>
    /// <exception cref="IOException">It is as before.</exception>
    public static void Replace(string path, ReadOnlySpan<byte> bytes, UnixFileMode mode)
    {
        string fresh = path + ".new";
        File.Delete(fresh);
        using (var file = new FileStream(fresh, new FileStreamOptions
        {
            Mode = FileMode.CreateNew, Access = FileAccess.Write, UnixCreateMode = mode, BufferSize = 0,
        }))
        {
            file.Write(bytes);
            file.Flush(flushToDisk: true);
        }

        File.Move(fresh, path, overwrite: true);
        SyncDirectory(Path.GetDirectoryName(path)!);
    }

    /// <summary>Makes the names in a directory durable.</summary>
    /// <param name="directory">Its path.</param>
    /// <exception cref="IOException">They may not be.</exception>
    public static void SyncDirectory(string directory)
    {
        using FileHandle handle = FileHandle.Open(directory, FileAccess.Read);
        int result = handle.Sync();
        if (result < 0)
        {
            throw new IOException($"cannot sync {directory}: {Errno.Describe(result)}");
        }
    }
}
