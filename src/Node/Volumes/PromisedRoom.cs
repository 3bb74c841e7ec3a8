using Ublk.Node.Common;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;
using Ublk.Node.Metadata;
using Ublk.Uring;

namespace Ublk.Node.Volumes;

/// <summary>
/// What of a node's disk is promised to its replicas: what each may still come to take. The node itself
/// refuses what would be promised twice, so it does not matter who asks, nor who asks at the same time. One
/// call at a time makes replicas and has them grow.
/// </summary>
/// <param name="directory">The node's.</param>
/// <param name="node">The node's number.</param>
/// <param name="imageOf">Path of a replica's image; null for one that is not served.</param>
/// <param name="time">Clock.</param>
internal sealed class PromisedRoom(
    NodeDirectory directory, uint node, Func<ReplicaName, string?> imageOf, TimeProvider time)
{
    // Longer than it takes until the metadata have the size for which room was made.
    private static readonly TimeSpan s_growthLimit = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<ReplicaName, (long SizeBytes, long At)> _growing = [];

    /// <summary>The room now. Blocks.</summary>
    /// <param name="state">What the cluster knows.</param>
    public NodeRoom Read(ClusterState state) => Read(state, _ => true);

    /// <summary>Refuses a replica for which there is no room. Blocks.</summary>
    /// <param name="state">What the cluster knows; the replica is in it.</param>
    /// <param name="order">The replica.</param>
    public void RequireFor(ClusterState state, ReplicaOrder order)
    {
        // Of volumes that are made at the same time the first in the log comes first, on all nodes: or each
        // might have a part of the room that the other needs.
        ulong version = state.Volumes.FirstOrDefault(volume => volume.Id == order.Name.Volume)?.Version ?? 0;
        Require(
            state, order.Name, order.SizeBytes,
            Read(state, volume => !order.IsFirst || volume.Version < version));
    }

    /// <summary>Refuses to let a replica grow for which there is no room. Blocks.</summary>
    /// <param name="state">What the cluster knows.</param>
    /// <param name="order">The replica, and its size then.</param>
    public void RequireFor(ClusterState state, RoomOrder order)
    {
        long now = state.Volumes.FirstOrDefault(volume => volume.Id == order.Name.Volume)?
            .Configuration.SizeBytes ?? 0;
        lock (_lock)
        {
            _ = _growing.Remove(order.Name); // Who asks again asks for the same room.
        }

        Require(state, order.Name, order.SizeBytes - now, Read(state));
        lock (_lock)
        {
            _growing[order.Name] = (order.SizeBytes, time.GetTimestamp());
        }
    }

    /// <summary>What an image takes of its disk; null for one that is gone. Blocks.</summary>
    /// <param name="image">Its path.</param>
    public static long? AllocatedBytesOf(string image)
    {
        try
        {
            return BlockImage.AllocatedBytesOf(image);
        }
        catch (BlockImageException)
        {
            return null;
        }
    }

    private void Require(ClusterState state, ReplicaName name, long bytes, NodeRoom room)
    {
        if (bytes > 0 && room.ProblemOf(bytes, state.Overcommit) is { } problem)
        {
            throw new CommandException(ExitCode.Failure,
                $"{name} would take up to {Sizes.Format(bytes)} more, and node {directory.Identity!.Name} " +
                $"{problem}: {NodeRoom.Remedy(room.OvercommitFor(bytes))}");
        }
    }

    private NodeRoom Read(ClusterState state, Func<VolumeRecord, bool> comesFirst)
    {
        long promised = 0;
        foreach (VolumeRecord volume in state.Volumes.Where(
            volume => volume.Standing != VolumeStanding.Deleting))
        {
            foreach (ReplicaRecord replica in volume.Replicas.Where(replica => replica.Node == node))
            {
                var name = new ReplicaName(volume.Id, replica.Id);
                promised += imageOf(name) is { } image
                    ? Math.Max(0, SizeOf(name, volume) - (AllocatedBytesOf(image) ?? long.MaxValue))
                    : volume.Standing == VolumeStanding.Creating && comesFirst(volume)
                    ? volume.Configuration.SizeBytes : 0;
            }
        }

        return new NodeRoom(node, new DriveInfo(directory.Root).AvailableFreeSpace, promised);
    }

    private long SizeOf(ReplicaName name, VolumeRecord volume)
    {
        lock (_lock)
        {
            return _growing.TryGetValue(name, out (long SizeBytes, long At) room) &&
                time.GetElapsedTime(room.At) < s_growthLimit
                ? Math.Max(room.SizeBytes, volume.Configuration.SizeBytes) : volume.Configuration.SizeBytes;
        }
    }
}
