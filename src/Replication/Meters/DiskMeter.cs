namespace Ublk.Replication.Meters;

/// <summary>A replica's I/O to its image and checksums. The loop counts; any thread reads.</summary>
public sealed class DiskMeter
{
    /// <summary>How long each read and write took.</summary>
    public DurationHistogram Transfers { get; } = new();

    /// <summary>How long each sync took.</summary>
    public DurationHistogram Syncs { get; } = new();

    /// <summary>The bytes read.</summary>
    public long ReadBytes { get; internal set; }

    /// <summary>The bytes written.</summary>
    public long WrittenBytes { get; internal set; }
}
