using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Volumes;

/// <summary>Stores findings of damage in the metadata.</summary>
internal static class DamageReports
{
    /// <summary>The finding of a scrub that has ended; null if it has left no damage.</summary>
    public static DamageRecord? Finding(this ScrubState? scrub) =>
        scrub is not { IsRunning: false, BlocksNotRepaired: > 0 } ? null
            : new(Replica: null, $"a scrub could not repair {4 * scrub.BlocksNotRepaired} KiB");

    /// <summary>Adds what only the writer knows, as it does without a metadata leader.</summary>
    public static VolumeRecord WithFindingOf(this VolumeRecord volume, AttachmentReport? writer) =>
        writer?.Scrub.Finding() is { } found ? volume with { Damage = [found, .. volume.Damage ?? []] }
            : volume;

    /// <summary>Nothing is stored without a metadata leader.</summary>
    public static async Task ReportDamageAsync(
        this IClusterMetadata metadata, ILogger log, VolumeRecord volume, IEnumerable<DamageRecord> found,
        IEnumerable<DamageRecord> cleared)
    {
        var report = new ReportDamage(volume.Id, [.. found.Except(volume.Damage ?? [])], [.. cleared]);
        if (report.Found.Count + report.Cleared.Count == 0 || DrillVolume.Is(volume))
        {
            return;
        }

        try
        {
            _ = await metadata.ExecuteAsync(report, CancellationToken.None);
        }
        catch (MetadataException failure)
        {
            VolumeLog.Warned(log, volume.Name, $"a check's result is not stored: {failure.Message}");
        }
    }
}
