using System.Numerics;

namespace Ublk.Uring.Native;

/// <summary>
/// A mapped range of another process's file, addressed by offsets in the file. That process may shrink it. An
/// access beyond its new end then does not end this process, but turns the mapping into private zeros.
/// </summary>
public sealed unsafe class ForeignMemory : IDisposable
{
    // An eighth of the address space.
    private const long MaxBytes = 16L << 40;

    // Unmapping takes time for every page that was touched, which a loop does not have.
    private const long QuickBytes = 16 << 20;

    private readonly MemoryMapping _mapping;
    private readonly long _startBytes;
    private BusErrorGuard.Range* _range;

    private ForeignMemory(MemoryMapping mapping, long startBytes)
    {
        (_mapping, _startBytes) = (mapping, startBytes);
        _range = BusErrorGuard.Add(mapping);
    }

    /// <summary>The length of the mapping.</summary>
    public long LengthBytes => _mapping.LengthBytes;

    /// <summary>Whether an access has failed. What was read since then is not the file's.</summary>
    public bool IsLost => Volatile.Read(ref _range->IsLost);

    /// <summary>Maps a whole file, which need not stay open.</summary>
    /// <exception cref="SystemCallException">It is empty, too large, or cannot be mapped.</exception>
    public static ForeignMemory Map(FileHandle file) => Open(file, 0, (long)StatusOf(file).Size);

    /// <summary>Maps a range of a file, which need not stay open; null if the file is too short.</summary>
    /// <exception cref="SystemCallException">It is empty, too large, or cannot be mapped.</exception>
    public static ForeignMemory? Map(FileHandle file, ulong offsetBytes, ulong lengthBytes)
    {
        FileStatus status = StatusOf(file);
        if (offsetBytes > status.Size || lengthBytes > status.Size - offsetBytes)
        {
            return null;
        }

        // hugetlbfs maps only whole huge pages, and gives their size as that of its blocks.
        long page = Math.Max(Environment.SystemPageSize, BitOperations.RoundUpToPowerOf2(status.BlockBytes));
        long start = (long)offsetBytes & -page, end = ((long)(offsetBytes + lengthBytes) + page - 1) & -page;
        return Open(file, start, end - start);
    }

    /// <inheritdoc cref="MemoryMapping.Slice"/>
    public IoBuffer Slice(long offsetBytes, int lengthBytes) =>
        _mapping.Slice(offsetBytes - _startBytes, lengthBytes);

    /// <inheritdoc cref="MemoryMapping.At"/>
    public ref T At<T>(long offsetBytes) where T : unmanaged => ref _mapping.At<T>(offsetBytes - _startBytes);

    /// <summary>
    /// Lets go of the file while reads may still name its slices. The kernel fails those, and this process
    /// must not touch them. It is too slow for a loop.
    /// </summary>
    public void Vacate() => _mapping.Vacate();

    /// <summary>Unmaps it; no slice may be in use.</summary>
    public void Dispose()
    {
        if (_range is null)
        {
            return;
        }

        BusErrorGuard.Remove(_range);
        _range = null;
        if (LengthBytes <= QuickBytes)
        {
            _mapping.Dispose();
        }
        else
        {
            _ = ThreadPool.QueueUserWorkItem(mapping => mapping.Dispose(), _mapping, preferLocal: false);
        }
    }

    private static FileStatus StatusOf(FileHandle file)
    {
        FileStatus status = default;
        byte empty = 0;
        _ = Libc.Check("inspect shared memory",
            Libc.Statx(file.Fd, &empty, FileStatus.EmptyPath, FileStatus.MaskBasic, &status));
        return status;
    }

    private static ForeignMemory Open(FileHandle file, long startBytes, long lengthBytes)
    {
        if (lengthBytes > MaxBytes)
        {
            throw new SystemCallException($"map {lengthBytes} bytes of shared memory", -Errno.ENOMEM);
        }

        MemoryMapping mapping = MemoryMapping.OpenForeign(file, startBytes, lengthBytes);
        try
        {
            return new ForeignMemory(mapping, startBytes);
        }
        catch
        {
            mapping.Dispose();
            throw;
        }
    }
}
