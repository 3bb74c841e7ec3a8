using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;

namespace Ublk.Node.Operations;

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

        NodeReplicas replicas = cluster.Node.Services.Replicas;
        NodeDisk disk = replicas.DiskOf(name);
        if (disk.IsReadable && replicas.Find(name) is null && !File.Exists(replicas.ImageOf(name)))
        {
            // Files that are not found may lie on a disk that cannot be read.
            disk = replicas.Disks.All.FirstOrDefault(one => !one.IsReadable) ?? disk;
        }

        if (!disk.IsReadable)
        {
            string reason = $"its disk cannot be used ({disk.Health.Problem})";
            Task<string> closed = replicas.CloseAsync(name, disk, _ => Task.FromResult(reason));
            return new(disk.IsHung ? reason : await closed);
        }

        // The files are looked at again when they are closed. If the health matters only then, they stay.
        bool isWhole = volume is not null &&
            RemovalRules.DependsOnHealth(request, volume, FilesOf(replicas.ImageOf(name))) &&
            await IsWholeAsync(state, volume, cancellationToken);
        return new PeerRemovalResponse(await replicas.CloseAsync(
            name, disk, image => Task.Run(() => DeleteAsync(request, volume, image, isWhole))));
    }

    private static ReplicaFilesFound FilesOf(string image) =>
        new(ReplicaStore.TryReadSuperblock(image)?.Identity.Incarnation.Value.ToString("x32"))
        {
            WereForgotten = File.Exists(image + NodeReplicas.ForgottenMark),
        };

    private async Task<string?> DeleteAsync(
        PeerRemovalRequest request, VolumeRecord? volume, string image, bool isWhole)
    {
        if (File.Exists(image) &&
            RemovalRules.ReasonToKeep(request, volume, FilesOf(image), isWhole) is { } reason)
        {
            return reason;
        }

        if (await cluster.Node.Snapshots.RemoveAllAsync(
            new ReplicaName(request.Volume, request.Replica), image,
            sparesManual: !request.DropsSnapshots && !RemovalRules.IsFinal(request, volume))
            is [_, ..] spared)
        {
            return $"the replica has snapshots that have too few other copies: {string.Join(", ", spared)}";
        }

        ReplicaFormat.Remove(image);
        File.Delete(image + NodeReplicas.ForgottenMark);
        return null;
    }

    private async Task<bool> IsWholeAsync(
        ClusterState state, VolumeRecord volume, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader,
            node => volume.Attachment?.Node == node.Id || volume.Replicas.Any(one => one.Node == node.Id),
            QueryTimeout.Long, cancellationToken);
        return !volume.IsChanging && observed.ViewOf(volume).Replicas.All(replica =>
            replica is { Stage: ReplicaStage.InSync or ReplicaStage.Open, MissingRegions: 0, Damage: null });
    }
}
