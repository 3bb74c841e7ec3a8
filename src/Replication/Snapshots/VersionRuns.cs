namespace Ublk.Replication.Snapshots;

/// <summary>
/// The version of every region at one moment, as runs of equal ones. Each cut and each reading has its own,
/// so its memory follows the length of the snapshot's file of versions, not the volume's size.
/// </summary>
internal sealed class VersionRuns
{
    // A chunk of 32 KiB stays out of the large object heap, which is never compacted.
    private const int ChunkRuns = 2048;

    private readonly List<(int End, ulong Version)[]> _chunks = [];
    private int _count;

    /// <summary>Regions of the volume.</summary>
    public int Regions { get; private set; }

    /// <summary>The runs, ascending. Each ends before the region <c>End</c>.</summary>
    public IEnumerable<(int First, int End, ulong Version)> Runs => Enumerable.Range(0, _count)
        .Select(at => (at == 0 ? 0 : Run(at - 1).End, Run(at).End, Run(at).Version));

    /// <summary>The version of a region.</summary>
    public ulong this[int region]
    {
        get
        {
            int low = 0;
            for (int high = _count - 1; low < high;)
            {
                int middle = (low + high) / 2;
                (low, high) = region < Run(middle).End ? (low, middle) : (middle + 1, high);
            }

            return Run(low).Version;
        }
    }

    /// <summary>Appends regions that have one version. Only before another thread reads.</summary>
    public void Append(int count, ulong version)
    {
        if (_count == 0 || Run(_count - 1).Version != version)
        {
            if (_count++ % ChunkRuns == 0)
            {
                _chunks.Add(new (int, ulong)[ChunkRuns]);
            }
        }

        Regions += count;
        Run(_count - 1) = (Regions, version);
    }

    private ref (int End, ulong Version) Run(int at) => ref _chunks[at / ChunkRuns][at % ChunkRuns];
}
