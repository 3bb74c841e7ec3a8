using Ublk.ControlPlane.Contracts;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;

namespace Ublk.Node.Volumes;

internal static class WriterReport
{
    /// <summary>The status of a volume, without its frontends. On its loop.</summary>
    public static AttachmentReport Of(string name, ClusterVolumeTarget volume) => new()
    {
        Volume = name,
        Epoch = volume.Epoch.Value,
        Stage = volume.Stage,
        Problem = volume.Stage == PrimaryStage.Serving ? null : volume.Problem,
        Configuration = volume.ConfigurationNumber,
        IsSettled = volume.IsSettled,
        SizeBytes = volume.SizeBytes,
        Places = [.. volume.Status().Select(place => new PlaceReport(
            place.Place, place.Stage, place.Problem, place.Damage)
        {
            CountsWhereWhole = place.CountsWhereWhole,
            MissingRegions = place.MissingRegions,
            SkippedRegions = place.SkippedRegions,
            CopiedBytesPerSecond = place.CopiedBytesPerSecond,
            SlowLinkBytesPerSecond = place.SlowLinkBytesPerSecond,
        })],
        LacksLease = !volume.HasLease,
    };

    /// <summary>The status of a volume that has no writer yet.</summary>
    public static AttachmentReport NotBegun(string name, ulong epoch) => new()
    {
        Volume = name, Epoch = epoch, Configuration = 0, IsSettled = false, SizeBytes = 0,
        Places = [], Stage = PrimaryStage.Claiming,
    };
}
