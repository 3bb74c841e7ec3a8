using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Kubernetes;

namespace Ublk.Csi.Controllers;

/// <summary>
/// Names the cluster on the volume of each claim. Names the claim too, if an older release or an operator has
/// made the volume, or it has a new claim.
/// </summary>
internal sealed class ClaimLabeler(ControllerContext context)
{
    /// <summary>
    /// The chart's schedules wait for this label. A backup right after a volume's creation would hold half a
    /// filesystem, or fail because the volume is just being attached.
    /// </summary>
    public const string Settled = $"{DriverNames.Driver}/settled";

    private static readonly TimeSpan s_firstMount = TimeSpan.FromMinutes(2);

    public WorkItem Item => new("the labels of volumes", LabelAsync) { Rest = TimeSpan.FromSeconds(10) };

    /// <summary>The labels that a volume should get; null if it needs none.</summary>
    /// <param name="owners">
    /// Its PersistentVolumes. Only they are believed, because any user's claim may name any of them.
    /// </param>
    public static Dictionary<string, string>? ChangeOf(
        IReadOnlyDictionary<string, string>? labels, IEnumerable<PersistentVolume> owners)
    {
        Dictionary<string, string>[] valid =
        [
            .. owners.Where(one => one is { Status.Phase: "Bound", Spec.ClaimRef: not null })
                .OrderBy(one => one.Metadata.CreationTimestamp).Select(one => LabelsOf(one.Spec)),
        ];
        bool isCurrent =
            valid.Any(one => one.All(label => labels?.GetValueOrDefault(label.Key) == label.Value));
        return isCurrent ? null : valid.FirstOrDefault();
    }

    private static Dictionary<string, string> LabelsOf(VolumeSpec spec) => new(StringComparer.Ordinal)
    {
        [ClaimLabels.Namespace] = spec.ClaimRef!.Namespace!, [ClaimLabels.Name] = spec.ClaimRef.Name!,
        [ClaimLabels.Content] = spec.VolumeMode == "Block" ? ClaimLabels.Block
            : spec.Csi!.FsType?.ToLowerInvariant() ?? VolumeUse.Ext4,
    };

    private bool HasJustSettled(VolumeView volume, IEnumerable<PersistentVolume> owners) =>
        volume.Label(Settled) is null && volume.Label(DriverNames.UnformattedLabel) is null &&
        owners.Any(one => volume.Attachment?.Device is not null ||
            context.Time.GetUtcNow() - one.Metadata.CreationTimestamp > s_firstMount);

    private async Task LabelAsync(CancellationToken ended)
    {
        ClusterView cluster = await context.Daemon.CallAsync(ClusterApi.Status, ended);
        var owners = context.State.Volumes.Values.ToLookup(one => one.Handle, StringComparer.Ordinal);
        foreach (VolumeView volume in cluster.Volumes)
        {
            Dictionary<string, string> labels = ChangeOf(volume.Labels, owners[volume.Name]) ?? [];
            if (owners.Contains(volume.Name) && volume.Label(DriverNames.ClusterLabel) != cluster.Cluster)
            {
                labels[DriverNames.ClusterLabel] = cluster.Cluster!;
            }

            if (HasJustSettled(volume, owners[volume.Name]))
            {
                labels[Settled] = "true";
            }

            if (labels.Count == 0)
            {
                continue;
            }

            try
            {
                _ = await context.Daemon.CallAsync(
                    VolumeApi.LabelVolume.For(volume.Name), new LabelChange { Labels = labels }, ended);
            }
            catch (CommandException refusal)
            {
                // The other volumes need their labels, or no schedule would back them up.
                await context.Events.TellAsync(
                    KubeKind.Volumes, owners[volume.Name].First(), "LabelingFailed", refusal.Message, ended);
            }
        }
    }
}
