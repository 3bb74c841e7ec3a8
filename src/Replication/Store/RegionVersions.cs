namespace Ublk.Replication.Store;

/// <summary>
/// The version of every region: sequence of the last operation that touched it, 0 when none did. Dense, in
/// chunks of up to 4096 regions that are made when the first of them has a version; 8 MiB per TiB at most.
/// </summary>
public sealed class RegionVersions
{
    /// <summary>The version of a region whose operations are no longer known: newer than any other.</summary>
    public const ulong Unknown = ulong.MaxValue;

    private const int ChunkRegions = 4096;

    private ulong[]?[] _chunks;

    /// <summary>Starts with all versions at 0.</summary>
    /// <param name="regions">Regions of the volume.</param>
    public RegionVersions(int regions)
    {
        Regions = regions;
        _chunks = new ulong[StoreFormat.Covering(regions, ChunkRegions)][];
    }

    /// <summary>Regions of the volume.</summary>
    public int Regions { get; private set; }

    /// <summary>The version of a region.</summary>
    public ulong this[int region]
    {
        get => _chunks[region / ChunkRegions] is { } chunk ? chunk[region % ChunkRegions] : 0;
        set
        {
            ArgumentOutOfRangeException.ThrowIfGreaterThanOrEqual(region, Regions);
            ref ulong[]? chunk = ref _chunks[region / ChunkRegions];
            if (value != 0 || chunk is not null)
            {
                chunk ??= new ulong[Math.Min(ChunkRegions, Regions - region / ChunkRegions * ChunkRegions)];
                chunk[region % ChunkRegions] = value;
            }
        }
    }

    /// <summary>The next region with another version; where the search ends if there is none.</summary>
    /// <param name="version">The version to skip.</param>
    /// <param name="from">Where to begin.</param>
    /// <param name="end">Where to stop, unless the volume ends earlier.</param>
    public int NextOther(ulong version, int from, int end)
    {
        end = Math.Min(end, Regions);
        while (from < end)
        {
            int inChunk = from % ChunkRegions, count = Math.Min(ChunkRegions - inChunk, end - from);
            int found;
            if (_chunks[from / ChunkRegions] is { } chunk)
            {
                found = chunk.AsSpan(inChunk, count).IndexOfAnyExcept(version);
            }
            else
            {
                found = version == 0 ? -1 : 0;
            }

            if (found >= 0)
            {
                return from + found;
            }

            from += count;
        }

        return end;
    }

    /// <summary>Sets the version of many regions.</summary>
    public void Fill(int first, int count, ulong version)
    {
        for (int region = first; region < first + count; region++)
        {
            this[region] = version;
        }
    }

    /// <summary>Makes room for a grown volume.</summary>
    /// <param name="regions">Regions, not fewer than before.</param>
    public void Grow(int regions)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(regions, Regions);
        int last = _chunks.Length - 1;
        if (last >= 0 && _chunks[last] is not null)
        {
            Array.Resize(ref _chunks[last], Math.Min(ChunkRegions, regions - last * ChunkRegions));
        }

        Array.Resize(ref _chunks, StoreFormat.Covering(regions, ChunkRegions));
        Regions = regions;
    }
}
