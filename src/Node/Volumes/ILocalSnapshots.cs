using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Volumes;

/// <summary>What a node's replicas need to know of the snapshots beside them.</summary>
internal interface ILocalSnapshots
{
    /// <summary>Opens the copy on a disk, after a check of its checksums.</summary>
    /// <exception cref="CommandException">There is none, or it is damaged.</exception>
    Task<SavedImage> OpenSoundAsync(SnapshotKey snapshot, NodeDisk disk);

    /// <summary>The room that the snapshots of each replica take.</summary>
    IReadOnlyDictionary<ReplicaName, long> OwnBytes();

    /// <summary>The IDs of the volumes of which this node has a cut.</summary>
    string[] CutVolumes();

    /// <summary>What scheduled snapshots may take of a disk together. It does not touch the disk.</summary>
    long ScheduleSpaceOf(DiskView disk);
}
