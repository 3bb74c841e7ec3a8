using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.Node.Replicas;

/// <summary>
/// The one place that deletes a replica's files. It runs on their node and decides at that moment, because an
/// order may be old, or based on metadata that has forgotten something.
/// </summary>
internal sealed class ReplicaRemover(ClusterAccess cluster)
{
    /// <summary>Stops serving a replica, and deletes its files unless they have to stay.</summary>
    /// <exception cref="CommandException">The replica is in use; nothing was changed.</exception>
    public async Task<PeerRemovalResponse> RemoveAsync(
        PeerRemovalRequest request, CancellationToken cancellationToken)
    {
        var name = new ReplicaName(request.Volume, request.Replica);
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        VolumeRecord? volume = state.Volumes.FirstOrDefault(one => one.Id == request.Volume);
        if (volume is { Standing: not VolumeStanding.Deleting } && volume.Replicas.Any(
            replica => replica.Id == request.Replica && replica.Node == cluster.Node.Identity.Node))
        {
            throw new CommandException(
                ExitCode.Busy, $"replica {request.Replica} still belongs to volume {volume.Name}");
        }

        // The files are looked at again when they are closed. If the health matters only then, they stay.
        bool sparesCopies = !request.DropsSnapshots && !RemovalRules.IsFinal(request, volume);
        bool looks = volume is not null && cluster.Node.Storage.FilesOf(name) is { } found &&
            (RemovalRules.DependsOnHealth(request, volume, found) ||
                (sparesCopies && volume.Snapshots.Any()));
        ObservedCluster? observed = !looks ? null : await cluster.ObserveAsync(
            state, cluster.Metadata.Leader,
            node => volume!.Attachment?.Node == node.Id || volume.Replicas.Any(one => one.Node == node.Id),
            QueryTimeout.Long, cancellationToken);
        bool isWhole = volume is { IsChanging: false } &&
            observed?.ReplicasOf(volume).All(replica => replica.IsSound()) == true;
        return new PeerRemovalResponse(await cluster.Node.Storage.RemoveAsync(
            name, files => RemovalRules.ReasonToKeep(request, volume, files, isWhole), IsNeeded));

        // The metadata goes on listing the copies on a dead node or disk.
        bool IsNeeded(KeptCopy copy) => sparesCopies && cluster.Metadata.State is var now &&
            (!copy.Record.IsScheduled || now.Snapshot(copy.Key) is not null) &&
            SnapshotCopies.IsStillNeeded(
                now, now.VolumeWithId(name.Volume), copy.Key.Snapshot,
                holder => observed?.ReachesDiskOf(holder) == true);
    }
}
