using System.Runtime.CompilerServices;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;

namespace Ublk.Node.Volumes;

/// <summary>
/// The disk space promised to a node's replicas: how much more each may allocate. The node itself refuses to
/// promise space twice, so concurrent requests from any node are safe. Calls that create or grow replicas
/// of one disk must run one at a time.
/// </summary>
/// <param name="imageOf">Path of a replica's image; null for one that is not served.</param>
internal sealed class SpaceReservations(
    NodeDirectory directory, Func<ReplicaName, string?> imageOf, TimeProvider time)
{
    // Longer than the metadata needs to record the new size after space was reserved.
    private static readonly TimeSpan s_growthLimit = TimeSpan.FromMinutes(1);

    private readonly Lock _lock = new();
    private readonly Dictionary<ReplicaName, (long SizeBytes, long At)> _growing = [];
    private readonly ConditionalWeakTable<object, Dictionary<object, long>> _terms = [];

    /// <summary>The free and the promised space of a disk.</summary>
    public NodeCapacity Read(ClusterState state, NodeDisk disk, DiskSurvey survey) =>
        Read(state, disk, survey, _ => true);

    /// <summary>Throws if there is not enough space for a new replica. Blocks.</summary>
    /// <param name="state">The cluster metadata, which already lists the replica.</param>
    public void RequireFor(ClusterState state, NodeDisk disk, PeerReplicaRequest request)
    {
        // Among volumes created concurrently, the first in the log has priority on all nodes. Otherwise each
        // could hold part of the space that the other needs.
        ulong version = state.Volumes.FirstOrDefault(volume => volume.Id == request.Name.Volume)?.Version ??
            0;
        Require(
            state, request.Name, request.SizeBytes,
            Read(state, disk, disk.RecentSurvey(),
                volume => !request.IsFirst || volume.Version < version));
    }

    /// <summary>Throws if there is not enough space for a replica to grow. Blocks.</summary>
    public void RequireFor(ClusterState state, NodeDisk disk, PeerSpaceRequest request)
    {
        long now = state.Volumes.FirstOrDefault(volume => volume.Id == request.Name.Volume)?
            .Configuration.SizeBytes ?? 0;
        lock (_lock)
        {
            _ = _growing.Remove(request.Name); // A repeated request replaces the earlier reservation.
            _terms.Clear();
        }

        Require(
            state, request.Name, request.SizeBytes - now, Read(state, disk, disk.RecentSurvey()));
        lock (_lock)
        {
            _growing[request.Name] = (request.SizeBytes, time.GetTimestamp());
            _terms.Clear();
        }
    }

    private void Require(ClusterState state, ReplicaName name, long bytes, NodeCapacity room)
    {
        if (bytes > 0 && room.ProblemOf(bytes, state.Overcommit) is { } problem)
        {
            string volume = state.Volumes.FirstOrDefault(one => one.Id == name.Volume)?.Name ?? name.Volume;
            throw new CommandException(ExitCode.Failure,
                $"volume {volume} would take up to {Sizes.Format(bytes)} more, and node " +
                $"{directory.Identity!.Name} {problem}: {NodeCapacity.Remedy(room.OvercommitFor(bytes))}")
            {
                Reason = Reasons.NoSpace,
            };
        }
    }

    private NodeCapacity Read(
        ClusterState state, NodeDisk disk, DiskSurvey survey, Func<VolumeRecord, bool> comesFirst)
    {
        uint node = directory.Identity!.Node;
        long promised = 0;
        lock (_lock)
        {
            // Among thousands of volumes, nearly all terms are as they were in the last sum for this survey.
            Dictionary<object, long> terms = _terms.GetValue(
                survey == DiskSurvey.Empty ? new object() : survey.AllocatedBytes,
                _ => new(ReferenceEqualityComparer.Instance));
            foreach (VolumeRecord volume in state.Volumes)
            {
                if (!terms.TryGetValue(volume, out long bytes))
                {
                    // A replica that is not served yet changes its term without a new record.
                    bool isServed = volume.Replicas.All(
                        one => one.Node != node || imageOf(new(volume.Id, one.Id)) is not null);
                    bytes = volume.Standing == VolumeStanding.Deleting ? 0 : volume.Replicas
                        .Where(replica => replica.IsOn(node, disk.Name))
                        .Sum(replica => PromisedTo(volume, replica, survey, comesFirst));
                    if (isServed)
                    {
                        _ = terms.TryAdd(volume, bytes);
                    }
                }

                promised += bytes;
            }
        }

        return new NodeCapacity(node, survey.FreeBytes, promised)
            .Keeping(disk.KeptFreeOf(survey.TotalBytes));
    }

    private long PromisedTo(
        VolumeRecord volume, ReplicaRecord replica, DiskSurvey survey, Func<VolumeRecord, bool> comesFirst)
    {
        var name = new ReplicaName(volume.Id, replica.Id);
        if (imageOf(name) is { } image)
        {
            return Math.Max(0, SizeOf(name, volume) -
                Math.Max(0, survey.AllocatedBytes.GetValueOrDefault(image) - replica.SharedBytes));
        }

        return volume.Standing == VolumeStanding.Creating && comesFirst(volume)
            ? volume.Configuration.SizeBytes : 0;
    }

    // Under the lock.
    private long SizeOf(ReplicaName name, VolumeRecord volume) =>
        _growing.TryGetValue(name, out (long SizeBytes, long At) room) &&
        time.GetElapsedTime(room.At) < s_growthLimit
            ? Math.Max(room.SizeBytes, volume.Configuration.SizeBytes) : volume.Configuration.SizeBytes;
}
