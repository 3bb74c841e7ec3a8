namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// Gives the disks of a replaced node to its heir, with the replicas and snapshots of the added ones. No
/// configuration changes, so to its volume such a replica is one that is away. Pure.
/// </summary>
internal sealed class DiskInheritance(ClusterState state, NodeRecord old, uint heir)
{
    /// <summary>Whether a replica outlasts a node's data directory.</summary>
    public static bool Includes(ReplicaRecord replica, uint node) =>
        replica.Node == node && replica.Disk != DiskRecord.FirstName;

    public ClusterState Apply() => state with
    {
        Nodes = [.. state.Nodes.Select(After)],
        Volumes = [.. state.Volumes.Select(After)],
        RecordedJobs = [.. state.Jobs.Select(job => job with { Steps = [.. job.Steps.Select(After)] })],
    };

    private NodeRecord After(NodeRecord node)
    {
        if (node.Id == heir)
        {
            return node with { Predecessor = old.Id, StoredDisks = [.. old.Disks.Select(After)] };
        }

        return node.Id == old.Id ? node with { StoredDisks = null } : node;
    }

    // The replicas of an unfinished drain of the data directory need a disk to be rebuilt on.
    private DiskRecord After(DiskRecord disk) => disk.Path is not null
        ? disk with { AwaitsAdoption = true }
        : disk with { IsDraining = disk.IsDraining && !state.Volumes.Any(one => one.Replicas.Any(IsLost)) };

    private VolumeRecord After(VolumeRecord volume)
    {
        // The disk of a replica that has left is unknown. The heir reports the copies that it does not find.
        bool Moves(CopyPlace place) =>
            place.Node == old.Id && !volume.Replicas.Any(one => one.Id == place.Replica && IsLost(one));

        if (!volume.Replicas.Any(one => Includes(one, old.Id)) &&
            !volume.AllSnapshots.Any(one => one.Copies.Any(Moves)))
        {
            return volume;
        }

        return volume with
        {
            Version = state.Revision + 1,
            Replicas = [.. volume.Replicas.Select(After)],
            StoredSnapshots = volume.StoredSnapshots?.Select(one => one with
            {
                Copies = [.. one.Copies.Select(place => Moves(place) ? place with { Node = heir } : place)],
            }).ToArray(),
        };
    }

    private JobStep After(JobStep step) =>
        step.Leaving is { } leaving ? step with { Leaving = After(leaving) } : step;

    private ReplicaRecord After(ReplicaRecord replica) =>
        Includes(replica, old.Id) ? replica with { Node = heir } : replica;

    private bool IsLost(ReplicaRecord replica) => replica.IsOn(old.Id, DiskRecord.FirstName);
}
