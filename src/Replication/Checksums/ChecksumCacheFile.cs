using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Replication.Checksums;

/// <summary>
/// A replica's cached checksums, in a file beside its live page that exists only while they are used. Space
/// is allocated before it is used, because a store into a hole on a full filesystem would kill the process.
/// The file is in memory, so no call waits for a disk.
/// </summary>
internal sealed class ChecksumCacheFile : IChecksumMemory, IDisposable
{
    // Each replica may have so many pages, whatever the others use.
    private const int FirstPages = 4;

    // What all replicas of the process share beyond those: 64 MiB, for 64 GiB of volumes.
    private const int SharedPages = 16 * 1024;

    private const int MaxBytes = LiveChecksums.HeadBytes + LiveChecksums.MaxFrames * ChecksumFile.PageBytes;

    private static int s_usedPages;

    private readonly string _path;
    private MemoryMapping? _mapping;
    private int _pages;
    private bool _isPrivate;

    /// <summary>Maps the file if the last process has left one.</summary>
    public ChecksumCacheFile(string path)
    {
        _path = path;
        long length = new FileInfo(path) is { Exists: true } file ? file.Length : 0;
        if (length is > LiveChecksums.HeadBytes and <= MaxBytes)
        {
            _ = TryResize((int)(length - LiveChecksums.HeadBytes) / ChecksumFile.PageBytes);
        }
    }

    public IoBuffer Bytes { get; private set; }

    public bool TryGrow()
    {
        int pages = Math.Clamp(2 * _pages, FirstPages, LiveChecksums.MaxFrames);
        if (_pages > 0)
        {
            return !_isPrivate && Volatile.Read(ref s_usedPages) + _pages <= SharedPages && TryResize(pages);
        }

        // A full filesystem must not stop the replica. Without the file, the next process doubts what is hot.
        _isPrivate = !TryResize(pages);
        if (_isPrivate)
        {
            Release();
            _mapping = MemoryMapping.Allocate(BytesOf(pages));
            (Bytes, _pages) = (_mapping.Slice(0, BytesOf(pages)), pages);
        }

        return true;
    }

    public void Release()
    {
        Dispose();
        if (File.Exists(_path))
        {
            File.Delete(_path);
        }
    }

    /// <summary>Unmaps the file, and leaves it to the next opening.</summary>
    public void Dispose()
    {
        _mapping?.Dispose();
        (_mapping, Bytes) = (null, default);
        Count(0);
    }

    private static int BytesOf(int pages) => LiveChecksums.HeadBytes + pages * ChecksumFile.PageBytes;

    private bool TryResize(int pages)
    {
        int bytes = BytesOf(pages);
        try
        {
            // A file that was deleted meanwhile would not be the one that is mapped.
            if (_mapping is null)
            {
                File.OpenHandle(_path, FileMode.OpenOrCreate, FileAccess.Write, FileShare.ReadWrite)
                    .Dispose();
            }

            using FileHandle file = FileHandle.Open(_path, FileAccess.ReadWrite);
            if (file.Reserve(0, bytes) < 0)
            {
                return false;
            }

            _mapping ??= MemoryMapping.Open(file, 0, MaxBytes, writable: true);
        }
        catch (Exception failure)
            when (failure is IOException or SystemCallException or UnauthorizedAccessException)
        {
            return false;
        }

        Bytes = _mapping.Slice(0, bytes);
        Count(pages);
        return true;
    }

    private void Count(int pages)
    {
        _ = Interlocked.Add(ref s_usedPages, Math.Max(pages, FirstPages) - Math.Max(_pages, FirstPages));
        _pages = pages;
    }
}
