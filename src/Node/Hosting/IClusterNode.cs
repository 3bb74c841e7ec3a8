using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Peers;
using Ublk.Node.Services.Host;
using Ublk.Node.Snapshots.Storage;
using Ublk.Node.Volumes;
using Ublk.Replication.Pacing;

namespace Ublk.Node.Hosting;

/// <summary>What runs the cluster's services: <see cref="NodeLifecycle"/>, or the simulator.</summary>
internal interface IClusterHost
{
    NodeSettings Settings { get; }

    NodeContext Context { get; }

    Task Started { get; }

    IClusterNode Node => Required;

    /// <summary>The node with its files, keys and sockets. Work that needs it cannot be simulated.</summary>
    RunningNode Required { get; }

    Task BeginAsync(NodeRequest request, CancellationToken cancellationToken);

    SourceCluster Connect(string access) => SourceCluster.Of(access, Context.Time);
}

/// <summary>What the cluster's services need of a <see cref="RunningNode"/>.</summary>
internal interface IClusterNode
{
    NodeIdentity Identity { get; }

    INodeMetadata Metadata { get; }

    AddressBook Addresses { get; }

    IRpcClient Rpcs { get; }

    SynchronizedController Control { get; }

    INodeStorage Storage { get; }

    NodeWork Work { get; }

    IServiceManager ServiceManager { get; }

    /// <summary>Null if the volume is not attached here.</summary>
    IServedVolume? FindServed(string volume);

    /// <inheritdoc cref="NodeVolumes.Required"/>
    IServedVolume Served(string volume, string id);

    Task<IReadOnlyList<HeldVolume>> HeldAsync();

    Heartbeat BeatOf(IReadOnlyList<HeldVolume> held, bool isPausing);

    /// <summary>Sends a heartbeat, and ends without an error if the voter does not answer.</summary>
    Task TellAsync(string voter, Heartbeat beat);
}

/// <summary>What the cluster's services do with the disks of their own node.</summary>
internal interface INodeStorage
{
    string DataDirectory { get; }

    /// <summary>Makes transfers yield to the commits of this node's volumes.</summary>
    BackgroundPace Background { get; }

    /// <summary>The last scrub of each volume that is attached here, with the volume's ID.</summary>
    IEnumerable<(string Volume, ScrubState? State)> Scrubs { get; }

    IEnumerable<(SnapshotKey Key, uint Replica, bool IsDamaged)> Copies { get; }

    /// <summary>What reads have found in the replicas since they were opened.</summary>
    Task<Dictionary<ReplicaName, string>> DamageAsync();

    /// <summary>The open replicas that have data without checksums.</summary>
    Task<ReplicaName[]> UnfilledAsync();

    bool IsReadable(string disk);

    /// <summary>Makes the folder of a new disk, or requires that of a known one.</summary>
    Task<DiskRecord> PrepareDiskAsync(DiskRecord disk, bool isNew);

    /// <summary>Whether a disk's folder is absent from its path now.</summary>
    Task<bool> IsMissingAsync(string disk);

    Task<DiskFolder[]> FoldersInAsync(string path);

    /// <summary>Makes a folder that was found at a disk's path the folder of that disk.</summary>
    Task<DiskRecord> AdoptDiskAsync(DiskRecord disk, DiskFolder found);

    Task CheckDiskAsync(string disk);

    /// <summary>Notes which images are orphans now, and returns those that have been for so long.</summary>
    IEnumerable<string> OlderThan(TimeSpan life, IReadOnlyList<string> orphans);

    /// <summary>Null if their disk cannot be read.</summary>
    ReplicaFilesFound? FilesOf(ReplicaName name);

    /// <summary>Closes a replica, and deletes its files and snapshots; or returns why they stay.</summary>
    Task<string?> RemoveAsync(
        ReplicaName name, Func<ReplicaFilesFound, string?> reasonToKeep, Func<KeptCopy, bool> isNeeded);
}
