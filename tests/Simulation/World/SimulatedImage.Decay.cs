namespace Ublk.Tests.Simulation.World;

/// <content>
/// A disk that silently corrupts content, drops a write, or misdirects it. The correct content is kept for
/// the watchers.
/// </content>
internal sealed partial class SimulatedImage
{
    private readonly SortedDictionary<long, byte[]> _decayed = [];
    private readonly HashSet<long> _suspect = [];
    private readonly HashSet<long> _dropped = [];

    /// <summary>Whether a write that goes astray may land at a place; null: everywhere.</summary>
    public Func<long, long, bool>? MayLand { get; set; }

    /// <summary>Whether any content is corrupt, or is about to be.</summary>
    public bool HasDecayed => _decayed.Count > 0 || _suspect.Count > 0 || Faults.StrayWrite > _writeCount;

    /// <summary>Whether a block is on stable media, and no change of it is in flight.</summary>
    public bool IsSettled(long offsetBytes) => !_pages.IsDirty(offsetBytes) && !_underWay.Exists(
        one => one.ChangesContent && one.OffsetBytes < offsetBytes + PagePool.PageBytes &&
            offsetBytes < one.OffsetBytes + one.LengthBytes);

    /// <summary>
    /// Called before a read shows a corrupt sector, with the read's ID; true restores the sector.
    /// </summary>
    public Func<ulong, long, bool>? IsExcused { get; set; }

    /// <summary>
    /// Whether a sector is corrupt because a write to it was dropped, and for no other reason.
    /// </summary>
    public bool IsDropped(long sector) => _dropped.Contains(sector);

    /// <summary>One of the next writes, once, is dropped or goes elsewhere.</summary>
    /// <param name="after">Which: 1 for the next one.</param>
    public void Stray(int after) => Faults = Faults with { StrayWrite = _writeCount + after };

    /// <summary>Silently corrupts content, or restores the correct content.</summary>
    /// <param name="offsetBytes">Where, in whole sectors.</param>
    /// <param name="bytes">The new content; within one page if it is corruption.</param>
    /// <param name="isDecay">Whether this is corruption, so that the old content is correct.</param>
    public void Overwrite(long offsetBytes, ReadOnlySpan<byte> bytes, bool isDecay)
    {
        if (isDecay)
        {
            NoteDecay(offsetBytes, bytes.Length);
            _pages.Patch(offsetBytes, bytes);
        }
        else
        {
            Put(offsetBytes, bytes.Length, bytes);
        }
    }

    /// <summary>
    /// Whether a 4 KiB block may be reported as corrupt, even if exactly its corrupt part was overwritten
    /// since.
    /// </summary>
    public bool IsSuspect(long offsetBytes) =>
        _suspect.Contains(offsetBytes) || IsDecayed(offsetBytes, PagePool.PageBytes);

    /// <summary>4 KiB blocks of which only the corrupt part was overwritten since.</summary>
    public IEnumerable<long> Suspect => _suspect;

    /// <summary>Whether anything in a range is not what was written.</summary>
    public bool IsDecayed(long offsetBytes, long lengthBytes)
    {
        foreach (long sector in _decayed.Keys)
        {
            if (sector >= offsetBytes && sector < offsetBytes + lengthBytes)
            {
                return true;
            }
        }

        return false;
    }

    /// <summary>The corrupt sectors. A power loss may have brought corruption back.</summary>
    public IEnumerable<long> Decayed =>
        _decayed.Where(one => IsOther(one.Key, one.Value)).Select(one => one.Key);

    /// <summary>Restores the written content of some corrupt sectors.</summary>
    /// <param name="isThere">Selects the sectors.</param>
    /// <param name="mayBeRead">
    /// Whether a read may have returned the corrupt data and not be verified yet.
    /// </param>
    public void Mend(Predicate<long> isThere, bool mayBeRead = false)
    {
        foreach ((long sector, byte[] right) in _decayed.Where(one => isThere(one.Key)).ToArray())
        {
            _pages.Patch(sector, right);
            _ = _decayed.Remove(sector);
            if (mayBeRead)
            {
                _ = _suspect.Add(sector - sector % PagePool.PageBytes);
            }
        }
    }

    private bool IsOther(long offsetBytes, byte[] bytes)
    {
        Span<byte> sector = stackalloc byte[SectorBytes];
        _pages.Read(offsetBytes, sector);
        return !sector.SequenceEqual(bytes);
    }

    // The write is silently dropped or misdirected.
    private void GoAstray(ImageOperation operation)
    {
        for (long at = 0; at < operation.LengthBytes; at += SectorBytes)
        {
            _ = _dropped.Add(operation.OffsetBytes + at);
            _decayed[operation.OffsetBytes + at] = operation.Bytes.IsEmpty
                ? new byte[SectorBytes] : operation.Bytes.Slice((int)at, SectorBytes).ToArray();
        }

        if (_random.Chance(500))
        {
            return;
        }

        long sectors = (SizeBytes - operation.LengthBytes) / SectorBytes + 1;
        long elsewhere = _random.Below(sectors) * SectorBytes;
        if (MayLand is null || MayLand(elsewhere, operation.LengthBytes))
        {
            // What had decayed there would be hidden, and come back with a loss of power.
            Mend(sector => sector >= elsewhere && sector < elsewhere + operation.LengthBytes);
            NoteDecay(elsewhere, operation.LengthBytes);
            _pages.Write(elsewhere, operation.LengthBytes, operation.Bytes);
        }
    }

    // The current content is the correct one, unless it was corrupted before.
    private void NoteDecay(long offsetBytes, long lengthBytes)
    {
        for (long at = 0; at < lengthBytes; at += SectorBytes)
        {
            byte[] sector = new byte[SectorBytes];
            _pages.Read(offsetBytes + at, sector);
            _ = _decayed.TryAdd(offsetBytes + at, sector);
            _ = _dropped.Remove(offsetBytes + at);
        }
    }

    private void Put(long offsetBytes, long lengthBytes, ReadOnlySpan<byte> bytes)
    {
        // Repair stable media too, or a power loss would bring the corruption back unnoticed.
        foreach (long sector in _decayed.Count > 0 ? _decayed.Keys.ToArray() : [])
        {
            if (sector >= offsetBytes && sector < offsetBytes + lengthBytes)
            {
                _ = _decayed.Remove(sector, out byte[]? right);
                _pages.Patch(sector, right);
                _ = _suspect.Add(sector - sector % PagePool.PageBytes);
            }
        }

        if (_suspect.Count > 0)
        {
            _ = _suspect.RemoveWhere(block =>
                block >= offsetBytes && block + PagePool.PageBytes <= offsetBytes + lengthBytes);
        }

        _pages.Write(offsetBytes, lengthBytes, bytes);
    }
}
