using System.Runtime.InteropServices;

namespace Ublk.Uring.Native;

/// <summary>Keeps a long copy from filling the page cache.</summary>
public static class PageCache
{
    // POSIX_FADV_DONTNEED
    private const int DontNeed = 4;

    /// <summary>
    /// Begins to write the dirty pages of a range, and frees the clean ones. It is only a hint.
    /// </summary>
    /// <param name="file">It must stay open meanwhile.</param>
    /// <param name="lengthBytes">0 for all from there on.</param>
    public static void Release(SafeHandle file, long offsetBytes = 0, long lengthBytes = 0) =>
        _ = Libc.Advise((int)file.DangerousGetHandle(), offsetBytes, lengthBytes, DontNeed);
}
