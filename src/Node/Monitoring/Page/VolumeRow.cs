using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;

namespace Ublk.Node.Monitoring.Page;

/// <summary>A volume in the page's table.</summary>
internal sealed record VolumeRow : ExplainedVolume
{
    public VolumeRow(ExplainedVolume explained)
        : base(explained) => UsedBytes = Volume.UsedBytes();

    /// <inheritdoc cref="VolumeView.UsedBytes"/>
    public long? UsedBytes { get; }

    /// <summary>Its latest snapshots, newest first.</summary>
    public IReadOnlyList<SnapshotRow> Snapshots { get; init; } = [];

    /// <summary>Its place by health, lowest for the worst. Notes change no order.</summary>
    public int Rank()
    {
        if (Problem?.Severity == Severity.Critical)
        {
            return 0;
        }

        // A resync comes before other warnings, so that its progress is on the screen.
        if (Volume.Replicas.Any(replica => replica.MissingRegions > 0))
        {
            return 1;
        }

        if (IsUnwell(Volume))
        {
            return 2;
        }

        return Problem is null ? 4 : 3;
    }
}

/// <summary>A snapshot as the metadata has recorded it.</summary>
internal sealed record SnapshotRow(
    string Name, DateTimeOffset TakenAt, bool IsScheduled, SnapshotState State);
