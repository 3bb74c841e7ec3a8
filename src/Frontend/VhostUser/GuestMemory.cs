using System.Runtime.InteropServices;
using Ublk.Uring;
using Ublk.Uring.Native;

namespace Ublk.Frontend.VhostUser;

/// <summary>A range of a guest's memory, as its front-end describes it.</summary>
/// <param name="GuestAddress">Its start in descriptors.</param>
/// <param name="UserAddress">Its start in the front-end's process, by which rings are named.</param>
/// <param name="OffsetBytes">Its start in its file.</param>
internal readonly record struct MemoryRegion(
    ulong GuestAddress, ulong LengthBytes, ulong UserAddress, ulong OffsetBytes);

/// <summary>
/// The memory of a guest, and the log of the pages that were written during a live migration. Every address
/// that a guest gives passes through here. Used on the loop's thread.
/// </summary>
internal sealed class GuestMemory : IDisposable
{
    /// <summary>One for each memory module of a guest, and a few more.</summary>
    public const int MaxRegions = 256;

    public const string Loss = "a part of its memory has gone, as when its file shrinks";

    private const int MaxPartBytes = 1 << 30, LogPageShift = 12, LogWordBits = 32;

    private readonly List<(MemoryRegion Region, ForeignMemory File)> _regions = [];
    private (ForeignMemory File, ulong OffsetBytes, ulong Pages)? _log;

    /// <summary>Whether the front-end wants writes logged.</summary>
    public bool IsLogged { get; set; }

    /// <summary>Whether the log is wanted but not there yet: QEMU sends it after the rings.</summary>
    public bool LacksLog => IsLogged && _log is null;

    /// <summary>Adds a region, and owns its file from now on.</summary>
    public void Add(in MemoryRegion region, ForeignMemory file)
    {
        if (_regions.Count == MaxRegions)
        {
            file.Dispose();
            throw new VhostUserException($"the guest has more than {MaxRegions} regions of memory");
        }

        _regions.Add((region, file));
    }

    /// <summary>Removes a region; no request may be in flight.</summary>
    public void Remove(MemoryRegion region)
    {
        int index = _regions.FindIndex(one => one.Region with { OffsetBytes = region.OffsetBytes } == region);
        _regions[index >= 0 ? index : throw new VhostUserException("it removes memory that it has not added")]
            .File.Dispose();
        _regions.RemoveAt(index);
    }

    /// <summary>Removes all regions; no request may be in flight.</summary>
    public void Clear()
    {
        _regions.ForEach(one => one.File.Dispose());
        _regions.Clear();
    }

    /// <summary>Frees the memory of an abandoned device, which no longer touches it. Any thread.</summary>
    public void Vacate() => _regions.ForEach(one => one.File.Vacate());

    /// <summary>Replaces the log, and owns its file from now on; null for none.</summary>
    public void SetLog(ForeignMemory? file, ulong offsetBytes = 0, ulong lengthBytes = 0)
    {
        _log?.File.Dispose();
        _log = file is null ? null : (file, offsetBytes, lengthBytes * 8);
    }

    /// <summary>The memory at a guest's address, or its first part if it goes beyond a region.</summary>
    public IoBuffer At(ulong guestAddress, ulong lengthBytes)
    {
        foreach (ref readonly var one in CollectionsMarshal.AsSpan(_regions))
        {
            ulong inside = guestAddress - one.Region.GuestAddress;
            if (inside < one.Region.LengthBytes)
            {
                return one.File.Slice((long)(one.Region.OffsetBytes + inside),
                    (int)Math.Min(Math.Min(lengthBytes, MaxPartBytes), one.Region.LengthBytes - inside));
            }
        }

        throw new VhostUserException($"a descriptor has the address {guestAddress:x}, outside its memory");
    }

    /// <summary>A part of a ring; empty if it does not lie in one region, or is not aligned.</summary>
    public IoBuffer RingAt(ulong userAddress, int lengthBytes, uint alignBytes)
    {
        foreach ((MemoryRegion region, ForeignMemory file) in _regions)
        {
            ulong inside = userAddress - region.UserAddress;
            if (inside < region.LengthBytes && (ulong)lengthBytes <= region.LengthBytes - inside &&
                (region.OffsetBytes + inside) % alignBytes == 0)
            {
                return file.Slice((long)(region.OffsetBytes + inside), lengthBytes);
            }
        }

        return default;
    }

    /// <summary>Call this before relying on an access: a lost file is private zeros.</summary>
    public bool IsLost()
    {
        foreach (ref readonly var one in CollectionsMarshal.AsSpan(_regions))
        {
            if (one.File.IsLost)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>Logs a range after it was written, if that is wanted.</summary>
    public void Log(ulong guestAddress, int lengthBytes)
    {
        if (!IsLogged || _log is not var (file, offset, pages) || lengthBytes == 0)
        {
            return;
        }

        // The front-end makes its log large enough for all memory that it migrates.
        ulong last = (guestAddress + (ulong)lengthBytes - 1) >> LogPageShift;
        for (ulong page = guestAddress >> LogPageShift; page <= last && page < pages; page++)
        {
            _ = Interlocked.Or(
                ref file.At<uint>((long)(offset + page / LogWordBits * sizeof(uint))),
                1u << (int)(page % LogWordBits));
        }
    }

    public void Dispose()
    {
        Clear();
        SetLog(null);
    }
}
