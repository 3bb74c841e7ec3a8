namespace Ublk.Replication.Meters;

/// <summary>A replica's I/O to its image and checksums. The loop counts; any thread reads.</summary>
public sealed class DiskMeter
{
    private bool _hasNewCorruption;

    /// <summary>How long each read and write took.</summary>
    public DurationHistogram Transfers { get; } = new();

    /// <summary>How long each sync took.</summary>
    public DurationHistogram Syncs { get; } = new();

    /// <summary>The operations that the disk has not answered yet, also those on the metadata.</summary>
    public int InFlightCount { get; internal set; }

    /// <summary>The operations that it has answered.</summary>
    public long EndedCount { get; private set; }

    /// <summary>The operations and openings that have failed because of the disk.</summary>
    public long FailedCount { get; internal set; }

    /// <summary>The bytes read.</summary>
    public long ReadBytes { get; internal set; }

    /// <summary>The bytes written.</summary>
    public long WrittenBytes { get; internal set; }

    /// <summary>The blocks that have failed their checksums.</summary>
    public long CorruptBlocks { get; private set; }

    /// <summary>Whether such a block was found since the last call.</summary>
    public bool TakeCorruption() => Interlocked.Exchange(ref _hasNewCorruption, false);

    internal void OnCorrupt()
    {
        CorruptBlocks++;
        Volatile.Write(ref _hasNewCorruption, true);
    }

    internal void OnEnded(int result)
    {
        InFlightCount--;
        EndedCount++;
        FailedCount += result < 0 ? 1 : 0;
    }
}
