using System.Runtime.InteropServices;

namespace Ublk.Uring.Native;

/// <summary>
/// Owner of one mapping: anonymous page-aligned memory, or a window on a file or device. The address is
/// stable for the mapping's life, so the kernel may hold it while operations are in flight; the owner of
/// those operations keeps the mapping alive.
/// </summary>
public sealed unsafe class MemoryMapping : SafeHandle
{
    private const int AdviceDontFork = 10;
    private const int AdviceHugePage = 14;
    private const int AdviceDontDump = 16;
    private const int AdviceDontNeedLocked = 24; // Since 5.18.

    private MemoryMapping(nint address, nuint length) : base(nint.Zero, ownsHandle: true)
    {
        SetHandle(address);
        LengthBytes = checked((long)length);
    }

    /// <summary>Length of the mapping in bytes.</summary>
    public long LengthBytes { get; }

    /// <inheritdoc/>
    public override bool IsInvalid => handle == nint.Zero;

    internal byte* Pointer
    {
        get
        {
            ObjectDisposedException.ThrowIf(IsClosed, this);
            return (byte*)handle;
        }
    }

    /// <summary>Private zeroed memory, page aligned, kept out of forked children.</summary>
    /// <param name="lengthBytes">Length, rounded up to a page by the kernel.</param>
    /// <param name="populate">Fault every page in now, so that no request pays for it.</param>
    /// <exception cref="SystemCallException">When the kernel refuses.</exception>
    public static MemoryMapping Allocate(long lengthBytes, bool populate = false)
    {
        int flags = Libc.MapPrivate | Libc.MapAnonymous | (populate ? Libc.MapPopulate : 0);
        MemoryMapping mapping = Create(
            lengthBytes, Libc.ProtectRead | Libc.ProtectWrite, flags, -1, 0, "memory");
        _ = Libc.Advise(mapping.handle, (nuint)lengthBytes, AdviceDontFork);
        return mapping;
    }

    /// <summary>Asks for huge pages, where the kernel allows them; call before the first use.</summary>
    public void PreferHugePages() => _ = Libc.Advise(handle, (nuint)LengthBytes, AdviceHugePage);

    /// <summary>A shared window on a file or device.</summary>
    /// <param name="offsetBytes">Offset, a multiple of the page size.</param>
    /// <param name="writable">Whether stores through the mapping are wanted.</param>
    /// <exception cref="SystemCallException">When the kernel refuses.</exception>
    public static MemoryMapping Open(
        FileHandle file, long offsetBytes, long lengthBytes, bool writable)
    {
        int protection = Libc.ProtectRead | (writable ? Libc.ProtectWrite : 0);
        return Create(
            lengthBytes, protection, Libc.MapShared | Libc.MapPopulate, file.Fd, offsetBytes, "file");
    }

    /// <summary>Maps another process's memory: not populated, locked, inherited or dumped.</summary>
    internal static MemoryMapping OpenForeign(FileHandle file, long offsetBytes, long lengthBytes)
    {
        MemoryMapping mapping = Create(lengthBytes, Libc.ProtectRead | Libc.ProtectWrite,
            Libc.MapShared | Libc.MapNoReserve, file.Fd, offsetBytes, "shared memory");
        _ = Libc.Unlock(mapping.handle, (nuint)lengthBytes);
        _ = Libc.Advise(mapping.handle, (nuint)lengthBytes, AdviceDontFork);
        _ = Libc.Advise(mapping.handle, (nuint)lengthBytes, AdviceDontDump);
        return mapping;
    }

    /// <summary>Maps part of a ring.</summary>
    internal static MemoryMapping OpenRing(int ringFd, long offsetBytes, long lengthBytes) =>
        Create(lengthBytes, Libc.ProtectRead | Libc.ProtectWrite, Libc.MapShared | Libc.MapPopulate,
            ringFd, offsetBytes, "ring");

    /// <summary>The whole mapping; for mappings below 2 GiB.</summary>
    public Span<byte> Bytes => new(Pointer, checked((int)LengthBytes));

    /// <summary>A reference to a structure inside the mapping, bounds checked.</summary>
    /// <typeparam name="T">Blittable type.</typeparam>
    public ref T At<T>(long offsetBytes) where T : unmanaged
    {
        if (offsetBytes < 0 || offsetBytes > LengthBytes - sizeof(T))
        {
            throw new ArgumentOutOfRangeException(nameof(offsetBytes));
        }

        return ref *(T*)(Pointer + offsetBytes);
    }

    /// <summary>A part of the mapping as an I/O buffer of plain memory.</summary>
    public IoBuffer Slice(long offsetBytes, int lengthBytes)
    {
        if (offsetBytes < 0 || lengthBytes < 0 || offsetBytes > LengthBytes - lengthBytes)
        {
            throw new ArgumentOutOfRangeException(nameof(offsetBytes));
        }

        return IoBuffer.OfMemory(Pointer + offsetBytes, lengthBytes);
    }

    /// <summary>Keeps the pages in memory; returns 0 or −errno (ENOMEM: RLIMIT_MEMLOCK).</summary>
    public int Lock() =>
        Libc.Result(Libc.Lock((nint)Pointer, (nuint)LengthBytes));

    /// <summary>Returns the whole pages of a part to the kernel, even if they are locked.</summary>
    /// <param name="part">Anonymous memory that is neither registered nor in use; its bytes are lost.</param>
    public void Discard(in IoBuffer part)
    {
        IoBuffer inside = Slice((long)(part.Address - (ulong)Pointer), part.LengthBytes);
        ulong mask = (ulong)Environment.SystemPageSize - 1;
        ulong start = (inside.Address + mask) & ~mask;
        ulong end = (inside.Address + (ulong)inside.LengthBytes) & ~mask;
        if (start < end)
        {
            _ = Libc.Advise((nint)start, (nuint)(end - start), AdviceDontNeedLocked);
        }
    }

    /// <summary>Gives up its file, but keeps its addresses, at which every access then fails.</summary>
    internal void Vacate()
    {
        // This does the slow part without the lock that would stop the page faults of other threads.
        _ = Libc.Advise(handle, (nuint)LengthBytes, AdviceDontNeedLocked);
        _ = Libc.Map(handle, (nuint)LengthBytes, Libc.ProtectNone,
            Libc.MapPrivate | Libc.MapAnonymous | Libc.MapFixed | Libc.MapNoReserve, -1, 0);
    }

    /// <inheritdoc/>
    protected override bool ReleaseHandle() => Libc.Unmap(handle, (nuint)LengthBytes) == 0;

    private static MemoryMapping Create(
        long lengthBytes, int protection, int flags, int fd, long offset, string what)
    {
        nint address = Libc.Map(0, (nuint)lengthBytes, protection, flags, fd, offset);
        if (address != -1)
        {
            return new MemoryMapping(address, (nuint)lengthBytes);
        }

        var failure = new SystemCallException($"map {lengthBytes} bytes of {what}", Libc.LastError);
        throw failure.Number == Errno.EAGAIN
            ? new ShortageException(ResourceShortage.OfLockedMemory) : failure;
    }
}
