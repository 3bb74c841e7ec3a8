using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Replicas;

/// <summary>
/// Decides whether the files of a replica that the metadata no longer lists may be deleted. They may be the
/// last copy of some writes, so in doubt they stay.
/// </summary>
internal static class RemovalRules
{
    /// <summary>Whether the order gives up all that the files hold, snapshots too.</summary>
    public static bool IsFinal(PeerRemovalRequest request, VolumeRecord? volume) =>
        request.Cause == RemovalCause.Forced || volume is { Standing: VolumeStanding.Deleting };

    /// <summary>Whether it is worth asking the volume's other nodes, which may be slow to answer.</summary>
    public static bool DependsOnHealth(
        PeerRemovalRequest request, VolumeRecord? volume, ReplicaFilesFound files) =>
        ReasonToKeep(request, volume, files, isWhole: true) is null &&
        ReasonToKeep(request, volume, files, isWhole: false) is not null;

    /// <summary>
    /// Why the files stay; null if they may go. The volume is null if the newest metadata does not have it,
    /// and whole if each of its listed replicas has all its data.
    /// </summary>
    public static string? ReasonToKeep(
        PeerRemovalRequest request, VolumeRecord? volume, ReplicaFilesFound files, bool isWhole)
    {
        if (IsFinal(request, volume))
        {
            return null;
        }

        if (volume is null || volume.HasForgotten(request.Replica) || files.WereForgotten)
        {
            return "its volume was deleted, or recovered metadata has forgotten it";
        }

        if (files.Incarnation is { } incarnation && (request.Incarnation ?? incarnation) != incarnation)
        {
            return $"the files are those of an earlier replica {request.Replica} of volume {volume.Name}";
        }

        if (volume.ImageDamage().Any())
        {
            return $"volume {volume.Name} has damage that no scrub has cleared";
        }

        if (request.Cause == RemovalCause.Retired && files.Incarnation is not null &&
            volume.GivenUp?.Contains(request.Replica) != true)
        {
            return null;
        }

        // The loss names only the replicas that the metadata had then. Any other may hold those writes too.
        if (volume.GivenUp is not null)
        {
            return $"it may hold the writes whose loss was accepted for volume {volume.Name}";
        }

        return isWhole ? null : $"volume {volume.Name} is not healthy";
    }
}
