using Ublk.Replication.State;

namespace Ublk.Replication.Checksums;

/// <summary>
/// The blocks of a replica that failed their checksum when they were last read. A repair reads what it has
/// written, so a block leaves with its repair, on whichever node the writer is.
/// </summary>
internal sealed class CorruptBlocks
{
    // Bounds the memory if a whole disk rots. Blocks beyond it are found again by the next read or scrub.
    private const int MaxBlocks = 4096;

    // A repair may have failed for lack of a sound copy, or its writer may be gone.
    private const long RepeatNs = 60_000_000_000;

    private readonly SortedSet<long> _blocks = [];
    private readonly HashSet<int> _told = [];
    private (int Session, long At) _toldSince = (-1, 0);

    public bool IsEmpty => _blocks.Count == 0;

    /// <summary>Notes a corrupt block; true if it is new.</summary>
    public bool Add(long block) => _blocks.Count < MaxBlocks && _blocks.Add(block);

    /// <summary>Notes an intact block; true if it was the last corrupt one.</summary>
    public bool Remove(long block)
    {
        if (IsEmpty || !_blocks.Remove(block))
        {
            return false;
        }

        _ = _told.Remove(ChecksumDoubts.RegionOf(block));
        return IsEmpty;
    }

    /// <summary>The regions that a writer has not been told of lately.</summary>
    public List<int> TakeUntold(int session, long now)
    {
        if (session != _toldSince.Session || now - _toldSince.At >= RepeatNs)
        {
            _toldSince = (session, now);
            _told.Clear();
        }

        return [.. _blocks.Select(ChecksumDoubts.RegionOf).Where(_told.Add)];
    }

    /// <summary>The regions that have no block which is known as corrupt.</summary>
    public RegionRuns LeaveOut(RegionRuns regions)
    {
        HashSet<int> corrupt = [.. _blocks.Select(ChecksumDoubts.RegionOf)];
        return corrupt.Count == 0 ? regions : regions.Where((region, _) => !corrupt.Contains(region));
    }

    /// <summary>Names the first corrupt block; null if there is none.</summary>
    public string? Describe() => IsEmpty ? null
        : $"the 4 KiB at byte {_blocks.Min * BlockChecksum.BlockBytes} are not what was written";
}
