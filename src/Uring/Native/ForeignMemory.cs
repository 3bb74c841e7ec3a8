namespace Ublk.Uring.Native;

/// <summary>
/// A file of another process, mapped as a whole. That process may shrink it at any time. An access beyond its
/// new end then does not end this process, but turns the mapping into private zeros.
/// </summary>
public sealed unsafe class ForeignMemory : IDisposable
{
    // An eighth of the address space.
    private const long MaxBytes = 16L << 40;

    // Unmapping takes time for every page that was touched, which a loop does not have.
    private const long QuickBytes = 16 << 20;

    private readonly MemoryMapping _mapping;
    private BusErrorGuard.Range* _range;

    private ForeignMemory(MemoryMapping mapping)
    {
        _mapping = mapping;
        _range = BusErrorGuard.Add(mapping);
    }

    /// <summary>The length of the file when it was mapped.</summary>
    public long LengthBytes => _mapping.LengthBytes;

    /// <summary>Whether an access has failed. What was read since then is not the file's.</summary>
    public bool IsLost => Volatile.Read(ref _range->IsLost);

    /// <summary>Maps a file, which need not stay open.</summary>
    /// <exception cref="SystemCallException">It is empty, too large, or cannot be mapped.</exception>
    public static ForeignMemory Map(FileHandle file)
    {
        FileStatus status = default;
        byte empty = 0;
        _ = Libc.Check("inspect shared memory",
            Libc.Statx(file.Fd, &empty, FileStatus.EmptyPath, FileStatus.MaskBasic, &status));
        MemoryMapping mapping = status.Size <= MaxBytes ? MemoryMapping.OpenForeign(file, (long)status.Size)
            : throw new SystemCallException($"map {status.Size} bytes of shared memory", -Errno.ENOMEM);
        try
        {
            return new ForeignMemory(mapping);
        }
        catch
        {
            mapping.Dispose();
            throw;
        }
    }

    /// <inheritdoc cref="MemoryMapping.Slice"/>
    public IoBuffer Slice(long offsetBytes, int lengthBytes) => _mapping.Slice(offsetBytes, lengthBytes);

    /// <inheritdoc cref="MemoryMapping.At"/>
    public ref T At<T>(long offsetBytes) where T : unmanaged => ref _mapping.At<T>(offsetBytes);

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
}
