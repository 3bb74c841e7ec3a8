using System.Text;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>
/// The mark of a file that was served as a raw disk, out of its clients' reach. It holds the file's size,
/// which no client can change, so it does not apply to an image of another size that is copied over the file.
/// </content>
public sealed partial class BlockImage
{
    private const string MarkAttribute = "user.qublk.raw";

    // For filesystems without extended attributes.
    private const string MarkEnding = ".qraw";

    /// <summary>Whether the file was served as a raw disk of its present size.</summary>
    public bool IsMarkedRaw() => HasMark(File, Path, SizeBytes);

    /// <summary>Marks a regular file durably; false if its filesystem refuses.</summary>
    public bool TryMarkRaw() => IsMarkedRaw() || TryMark(File, Path, SizeBytes);

    private static byte[] MarkOf(long sizeBytes) => Encoding.ASCII.GetBytes($"{sizeBytes}");

    private static unsafe bool HasMark(FileHandle file, string path, long sizeBytes)
    {
        const int MaxBytes = 32;
        byte* mark = stackalloc byte[MaxBytes];
        int length = (int)Libc.GetAttribute(file.Fd, MarkAttribute, mark, MaxBytes);
        if (length < 0)
        {
            _ = FileHandle.TryOpen(
                path + MarkEnding, FileAccess.Read, OpenOptions.None, out FileHandle? beside);
            using (beside)
            {
                length = beside?.ReadAt(new Span<byte>(mark, MaxBytes), 0) ?? 0;
            }
        }

        return length > 0 && new ReadOnlySpan<byte>(mark, length).SequenceEqual(MarkOf(sizeBytes));
    }

    private static unsafe bool TryMark(FileHandle file, string path, long sizeBytes)
    {
        byte[] mark = MarkOf(sizeBytes);
        fixed (byte* value = mark)
        {
            if (Libc.SetAttribute(file.Fd, MarkAttribute, value, (nuint)mark.Length, 0) == 0)
            {
                return file.Sync() == 0;
            }
        }

        try
        {
            // A new file, so that a link of that name is not followed.
            System.IO.File.Delete(path + MarkEnding);
            using var beside = new FileStream(path + MarkEnding, FileMode.CreateNew);
            beside.Write(mark);
            beside.Flush(flushToDisk: true);
            return true;
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            return false;
        }
    }
}
