using Ublk.Replication.Store;

namespace Ublk.Replication.Changes;

/// <summary>
/// The latest changes of each region, block by block (docs/internals/replication.md, rule 32). The regions'
/// versions remain the truth: this only tells which blocks of a changed region are concerned, and says all
/// where it knows nothing. One thread adds changes; any thread may read a <see cref="Share"/>.
/// </summary>
/// <remarks>
/// A region has 16 entries of 64 bits: a sequence above <see cref="Base"/> (48), and the first and the last
/// block (8 each). Entry 0 covers the whole region, and takes over the sequence of an entry that must give
/// way. So what is listed since any position can only grow.
/// </remarks>
internal sealed class ChangeRecord : IChangedBlocks
{
    /// <summary>Regions in a table, which is made at the first change of a part of one of them.</summary>
    public const int TableRegions = 64;

    /// <summary>A table has 8 KiB.</summary>
    public const int TableEntries = TableRegions * RegionEntries;

    /// <summary>128 MiB, for 1 TiB of the volume. The rest of a volume is known only by regions.</summary>
    public const int MaxTables = 16384;

    private const int RegionEntries = 16, SequenceShift = 16, FirstShift = 8;
    private const ulong MaxAboveBase = ulong.MaxValue >> SequenceShift;

    private ulong[]?[] _tables = [];

    /// <summary>Entries count from this sequence. Older changes seem to have it.</summary>
    public ulong Base { get; private set; }

    public int TableCount { get; private set; }

    /// <summary>The numbers of the tables, ascending.</summary>
    public IEnumerable<int> Numbers =>
        from one in _tables.Index() where one.Item is not null select one.Index;

    /// <summary>Restores a record from its <see cref="Base"/> and its tables.</summary>
    public static ChangeRecord Of(ulong start, IReadOnlyList<(int Number, ulong[] Entries)> tables)
    {
        var record = new ChangeRecord { Base = start, TableCount = tables.Count };
        record._tables = new ulong[tables.Count == 0 ? 0 : tables.Max(one => one.Number) + 1][];
        foreach ((int number, ulong[] entries) in tables)
        {
            record._tables[number] = entries;
        }

        return record;
    }

    /// <summary>
    /// A record that lists all changes until now, and perhaps later ones. It copies no table.
    /// </summary>
    public ChangeRecord Share() => new() { Base = Base, TableCount = TableCount, _tables = [.. _tables] };

    /// <summary>Notes a change of some blocks, before their region's version is set.</summary>
    /// <param name="end">The number after the last block.</param>
    /// <param name="live">Has the versions, from which a new table begins.</param>
    public void Add(int region, int first, int end, ulong sequence, LivePage<MappedLiveMemory> live)
    {
        if (sequence == RegionVersions.Unknown)
        {
            DropTableOf(region);
            return;
        }

        if (sequence > Base + MaxAboveBase)
        {
            (_tables, TableCount, Base) = ([], 0, sequence & ~MaxAboveBase);
        }

        bool isWhole = end - first == BlockSet.Blocks;
        if ((TableOf(region) ?? (isWhole ? null : TryAddTable(region, live))) is not { } table)
        {
            return;
        }

        Span<ulong> entries = table.AsSpan(region % TableRegions * RegionEntries, RegionEntries);
        int at = isWhole ? 0 : MakeRoom(entries, first, end);
        Put(ref entries[at], AboveBase(sequence), first, end);
    }

    /// <inheritdoc/>
    public BlockSet Since(ulong position, int region, ulong version) =>
        version <= position ? default : Since(position, region, TableOf(region), Base);

    /// <summary>The blocks of a region whose version is above a position.</summary>
    /// <param name="table">The region's table; null if it has none.</param>
    /// <param name="start">The <see cref="Base"/> of its record.</param>
    public static BlockSet Since(ulong position, int region, ulong[]? table, ulong start)
    {
        if (table is null)
        {
            return BlockSet.All;
        }

        BlockSet blocks = default;
        for (int at = RegionEntries - 1; at >= 0; at--)
        {
            // Entry 0 is read last, because it is written before another one gives way.
            ulong entry = Volatile.Read(ref table[region % TableRegions * RegionEntries + at]);
            if (start + (entry >> SequenceShift) > position)
            {
                blocks |= BlockSet.Of(FirstOf(entry), EndOf(entry));
            }
        }

        return blocks;
    }

    /// <summary>The table with a number; null if there is none.</summary>
    public ulong[]? TableAt(int number) => number < _tables.Length ? _tables[number] : null;

    private static int FirstOf(ulong entry) => (byte)(entry >> FirstShift);

    private static int EndOf(ulong entry) => (byte)entry + 1;

    // An entry's sequence never falls, because one of an abandoned history may be above the stream.
    private static void Put(ref ulong entry, ulong aboveBase, int first, int end) => Volatile.Write(
        ref entry,
        Math.Max(aboveBase, entry >> SequenceShift) << SequenceShift | (uint)(first << FirstShift | end - 1));

    // Returns an entry whose blocks are all written again, or else the oldest.
    private static int MakeRoom(Span<ulong> entries, int first, int end)
    {
        int oldest = 1;
        for (int at = 1; at < RegionEntries; at++)
        {
            if (first <= FirstOf(entries[at]) && EndOf(entries[at]) <= end)
            {
                return at;
            }

            oldest = entries[at] < entries[oldest] ? at : oldest;
        }

        Put(ref entries[0], entries[oldest] >> SequenceShift, 0, BlockSet.Blocks);
        return oldest;
    }

    private ulong AboveBase(ulong sequence) => Math.Max(sequence, Base) - Base;

    private ulong[]? TableOf(int region) => TableAt(region / TableRegions);

    private void DropTableOf(int region)
    {
        if (TableOf(region) is not null)
        {
            _tables[region / TableRegions] = null;
            TableCount--;
        }
    }

    private ulong[]? TryAddTable(int region, LivePage<MappedLiveMemory> live)
    {
        if (TableCount == MaxTables)
        {
            return null;
        }

        int number = region / TableRegions, firstRegion = number * TableRegions;
        Span<ulong> versions = stackalloc ulong[TableRegions];
        for (int at = 0; at < TableRegions; at++)
        {
            versions[at] = firstRegion + at < live.Regions ? AboveBase(live.Version(firstRegion + at)) : 0;
        }

        if (versions.ContainsAnyExceptInRange(0ul, MaxAboveBase))
        {
            return null;
        }

        ulong[] table = new ulong[TableEntries];
        for (int at = 0; at < TableRegions; at++)
        {
            Put(ref table[at * RegionEntries], versions[at], 0, BlockSet.Blocks);
        }

        if (number >= _tables.Length)
        {
            Array.Resize(ref _tables, StoreFormat.Covering(live.Regions, TableRegions));
        }

        TableCount++;
        return _tables[number] = table;
    }
}
