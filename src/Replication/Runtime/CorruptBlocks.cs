using Ublk.Replication.Replica;
using Ublk.Replication.State;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The blocks of a replica that failed their checksum when they were last read. Only for reports. A scrub
/// reads what it has repaired, so the report ends with the repair, on whichever node the writer is.
/// </summary>
internal sealed class CorruptBlocks
{
    // Bounds the memory if a whole disk rots. Blocks beyond it are found again by the next read or scrub.
    private const int MaxBlocks = 4096;

    private readonly HashSet<long> _offsets = [];

    /// <summary>Notes a corrupt block; true if none was known before.</summary>
    public bool Add(long offsetBytes) =>
        _offsets.Count < MaxBlocks && _offsets.Add(offsetBytes) && _offsets.Count == 1;

    /// <summary>Notes an intact block; true if it was the last corrupt one.</summary>
    public bool Remove(long offsetBytes) =>
        _offsets.Count > 0 && _offsets.Remove(offsetBytes) && _offsets.Count == 0;

    /// <summary>The regions that have no block which is known as corrupt.</summary>
    public RegionRuns LeaveOut(RegionRuns regions)
    {
        HashSet<int> corrupt = [.. _offsets.Select(ReplicaContext.RegionOf)];
        return corrupt.Count == 0 ? regions : regions.Where((region, _) => !corrupt.Contains(region));
    }

    public void Clear() => _offsets.Clear();

    /// <summary>Names the first corrupt block; null if there is none.</summary>
    public string? Describe() => _offsets.Count == 0 ? null
        : $"the 4 KiB at byte {_offsets.Min()} are not what was written; a scrub repairs them";
}
