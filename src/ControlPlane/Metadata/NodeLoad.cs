namespace Ublk.ControlPlane.Metadata;

/// <summary>What a node's disk carries, and how much more it may take.</summary>
/// <param name="ReplicaBytes">The full sizes of its replicas, written or not.</param>
/// <param name="LeftBytes">What it may still promise; negative if it has promised too much.</param>
/// <param name="Attachments">The number of volumes attached there.</param>
internal sealed record NodeLoad(
    NodeCapacity Room, long ReplicaBytes, long LeftBytes, int Replicas, int Attachments)
{
    public uint Node => Room.Node;

    /// <summary>
    /// The part of the node's room that is promised; at 1 it takes no more. Overcommit multiplies only free
    /// space, so a disk that is really filling up comes near 1 whatever the factor.
    /// </summary>
    public double Share => ReplicaBytes / Math.Max(1, (double)ReplicaBytes + LeftBytes);

    /// <summary>
    /// The loads of nodes. Replicas are counted in the metadata, because a report omits those that are about
    /// to be created.
    /// </summary>
    public static IEnumerable<NodeLoad> Of(ClusterState state, IEnumerable<NodeCapacity> rooms)
    {
        ILookup<(uint Node, string Disk), long> sizes = state.Volumes
            .Where(volume => volume.Standing != VolumeStanding.Deleting)
            .SelectMany(volume => volume.Replicas, (volume, replica) => (replica, volume.Configuration))
            .ToLookup(one => (one.replica.Node, one.replica.Disk), one => one.Configuration.SizeBytes);
        return rooms.Select(room => new NodeLoad(
            room, Math.Max(sizes[(room.Node, room.Disk)].Sum(), room.PromisedBytes),
            room.LeftBytes(state.Overcommit), sizes[(room.Node, room.Disk)].Count(),
            state.Volumes.Count(volume => volume.Attachment?.Node == room.Node)));
    }

    /// <summary>The load with one more replica.</summary>
    public NodeLoad With(long sizeBytes) =>
        new(Room, ReplicaBytes + sizeBytes, LeftBytes - sizeBytes, Replicas + 1, Attachments);

    /// <summary>The load with one replica less.</summary>
    public NodeLoad Without(long sizeBytes) =>
        new(Room, ReplicaBytes - sizeBytes, LeftBytes + sizeBytes, Replicas - 1, Attachments);
}
