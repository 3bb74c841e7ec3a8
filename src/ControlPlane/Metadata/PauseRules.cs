using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Pauses those of some volumes that the cluster would overwrite (<see cref="VolumeRecord.IsPaused"/>), and
/// ends their attachments.
/// </summary>
/// <param name="Volumes">Their IDs.</param>
internal sealed record PauseVolumes(IReadOnlyList<string> Volumes) : ClusterCommand;

/// <summary>Ends the pause of all of some volumes, or of none.</summary>
/// <param name="Keeps">Whether they become ordinary volumes as they are; else their work goes on.</param>
internal sealed record ResolveVolumes(IReadOnlyList<ResolvedVolume> Volumes, bool Keeps) : ClusterCommand;

/// <summary>One volume of <see cref="ResolveVolumes"/>.</summary>
/// <param name="Epoch">The highest epoch of its replicas. Work that goes on gets higher ones.</param>
internal sealed record ResolvedVolume(string Id, ulong Epoch);

/// <summary>Which volumes wait for an operator when the metadata may have forgotten commands.</summary>
internal static class PauseRules
{
    /// <summary>Whether a round, a restore or a repeated import would replace its contents.</summary>
    public static bool MayBeOverwritten(this VolumeRecord volume) =>
        volume is { Standing: VolumeStanding.Ready, Unavailability: not null };

    public static bool IsPausedIn(this StandbyRecord standby, ClusterState state) =>
        standby.VolumesIn(state).Any(volume => volume.IsPaused);

    /// <summary>The volumes that are paused and resolved together, so that they hold one moment.</summary>
    public static VolumeRecord[] GroupOf(ClusterState state, VolumeRecord volume) =>
        volume.Restore is { } restore ? [.. new RestoreGroup(state, volume, restore).Volumes]
            : state.StandbyOf(volume.Id)?.VolumesIn(state) ?? [volume];

    /// <summary>Says that a volume is paused, and what ends that.</summary>
    public static string Paused(string volume) => $"volume {volume} is {StateOf(volume)}";

    public static CommandException Refusal(string volume) => new(ExitCode.Busy, Paused(volume));

    /// <summary>The end of the sentence of <see cref="Paused"/>.</summary>
    public static string StateOf(string volume) =>
        "paused, because it may have newer data than the recovered metadata knows; keep its contents " +
        $"with 'qublk volume resolve {volume} --keep', or let them be overwritten with " +
        $"'qublk volume resolve {volume} --resume'";
}
