using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;

namespace Ublk.Tests.Cluster;

/// <summary>
/// Reads a replica's image while its daemon holds it; the runtime's file classes would respect the locks.
/// Holes are skipped, so that large sparse volumes are compared quickly.
/// </summary>
internal sealed class ImageFile : IDisposable
{
    private const int ReadOnly = 0x80000; // O_CLOEXEC: a daemon that inherits the file keeps its disk busy.
    private const int SeekData = 3; // lseek(2)
    private const int PieceBytes = 64 << 10;

    private readonly SafeFileHandle _file;

    private ImageFile(string path)
    {
        int descriptor = Open(path, ReadOnly);
        _file = descriptor >= 0 ? new SafeFileHandle(descriptor, ownsHandle: true)
            : throw new IOException($"{path} cannot be opened: {Marshal.GetLastPInvokeErrorMessage()}");
    }

    /// <summary>Looks for a difference between two images.</summary>
    /// <param name="second">Path of the other one.</param>
    /// <returns>What differs and where; null if they are identical.</returns>
    public static string? DifferenceOf(string first, string second)
    {
        using var one = new ImageFile(first);
        using var other = new ImageFile(second);
        long length = RandomAccess.GetLength(one._file);
        if (length != RandomAccess.GetLength(other._file))
        {
            return $"{first} has {length} bytes, {second} {RandomAccess.GetLength(other._file)}";
        }

        byte[] mine = new byte[PieceBytes], theirs = new byte[PieceBytes];
        for (long at = 0; (at = Math.Min(one.DataFrom(at), other.DataFrom(at))) < length; at += PieceBytes)
        {
            at -= at % PieceBytes;
            int count = one.Read(at, mine);
            if (other.Read(at, theirs) != count ||
                !mine.AsSpan(0, count).SequenceEqual(theirs.AsSpan(0, count)))
            {
                return $"{first} and {second} differ within {PieceBytes} bytes from {at} on";
            }
        }

        return null;
    }

    /// <summary>All bytes of a small image.</summary>
    public static byte[] BytesOf(string path)
    {
        using var image = new ImageFile(path);
        byte[] bytes = new byte[RandomAccess.GetLength(image._file)];
        _ = image.Read(0, bytes);
        return bytes;
    }

    /// <summary>Changes a few bytes behind the daemon's back.</summary>
    public static Task RotAsync(string path, long offsetBytes = 0) => Qublk.ToolAsync(
        "dd", "if=/dev/urandom", $"of={path}", "bs=1", "count=8", $"seek={offsetBytes}",
        "conv=notrunc,fsync");

    public void Dispose() => _file.Dispose();

    // Offset of the next byte that may be nonzero; the maximum value if only a hole remains.
    private long DataFrom(long at) => Seek(_file, at, SeekData) is >= 0 and long data ? data : long.MaxValue;

    private int Read(long at, Span<byte> into)
    {
        int count = 0;
        while (count < into.Length && RandomAccess.Read(_file, into[count..], at + count) is > 0 and int read)
        {
            count += read;
        }

        return count;
    }

    [DllImport("libc", EntryPoint = "open", SetLastError = true, CharSet = CharSet.Ansi)]
    private static extern int Open([MarshalAs(UnmanagedType.LPUTF8Str)] string path, int flags);

    [DllImport("libc", EntryPoint = "lseek", SetLastError = true)]
    private static extern long Seek(SafeFileHandle file, long offset, int whence);
}
