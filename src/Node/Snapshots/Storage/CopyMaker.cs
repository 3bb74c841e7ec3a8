using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Control;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>A copy does not fit.</summary>
/// <param name="availableBytes">The room that it had.</param>
internal sealed class NoRoomException(string message, long availableBytes) : IOException(message)
{
    public long AvailableBytes => availableBytes;
}

/// <summary>Gives a replica of this node a copy of a snapshot, from the other copies.</summary>
internal interface ICopyMaker
{
    /// <summary>What a copy beside a replica may take; null while that replica is not whole.</summary>
    Task<long?> SpareBytesAsync(ReplicaName replica);

    /// <exception cref="NoRoomException">It does not fit.</exception>
    Task FetchAsync(VolumeRecord volume, CopyAction.Fetch fetch, CancellationToken ending);

    /// <summary>Gives checksums to a copy that release 0.2 has made.</summary>
    Task AddDigestAsync(KeptCopy copy, CancellationToken ending);
}

/// <summary>Works on one copy of each disk at a time.</summary>
internal sealed class CopyMaker(SnapshotStore store, IRpcClient nodes, VolumeServices host) : ICopyMaker
{
    // The disk is looked at once for this much.
    private const long LookBytes = 2 << 20;

    private readonly ConcurrentDictionary<NodeDisk, SerialQueue> _copying = [];

    public async Task<long?> SpareBytesAsync(ReplicaName replica) => await host.Replicas.IsWholeAsync(replica)
        ? store.Quota(host.Replicas.DiskOf(replica)).SpareBytes : null;

    public Task FetchAsync(VolumeRecord volume, CopyAction.Fetch fetch, CancellationToken ending) =>
        _copying.GetOrAdd(host.Replicas.DiskOf(new ReplicaName(volume.Id, fetch.Replica)), _ => new())
            .RunAsync(() => CopyAsync(volume, fetch, ending));

    public async Task AddDigestAsync(KeptCopy copy, CancellationToken ending)
    {
        NodeDisk disk = host.Replicas.DiskOf(copy.Record.Replica);
        await using SavedImage image = copy.Open();
        await _copying.GetOrAdd(disk, _ => new()).RunAsync(
            () => image.AddChecksumsAsync(disk.Background, ending));
        await store.AmendAsync(copy, copy.Record with { Digest = image.Digest() });
    }

    private async Task CopyAsync(VolumeRecord volume, CopyAction.Fetch fetch, CancellationToken ending)
    {
        (SnapshotRecord snapshot, ReplicaName name) = (fetch.Snapshot, new(volume.Id, fetch.Replica));
        ServedReplica replica = host.Replicas.Find(name) ?? throw new IOException("the replica is closed");
        NodeDisk disk = host.Replicas.DiskOf(name);
        var files = new SnapshotFiles(SnapshotFiles.FolderOf(replica.Image), HexIds.NextText());
        await using var source = new ReplicatedImage(nodes, host, new(volume.Id, snapshot.Id), fetch.Replica);
        await using SavedImage? neighbour = await store.NeighbourAsync(name, snapshot.TakenAt);
        SnapshotQuota quota = store.Quota(disk);
        var copy = new SnapshotCopy(source, await source.VersionsAsync(ending))
        {
            Neighbour = neighbour, ReplicaImage = replica.ShareImage(),
            SpaceBytes = disk.LacksReflinks ? quota.SpareBytes : long.MaxValue,
        };
        files.MakeFolder();
        try
        {
            SaveMethod method =
                await copy.SaveAsync(files.Image, files.Versions, RoomOn(disk), disk.Background, ending);
            var kept = new KeptCopy(files, CopyRecord.Of(snapshot, volume, fetch.Replica, method));
            await using SavedImage sound = await kept.TryOpenSoundAsync() ??
                throw new IOException("the new copy does not have the snapshot's digest");
            await store.AddAsync(kept, disk);
        }
        catch (CopyTooLargeException)
        {
            throw NoSpace(quota, quota.SpareBytes);
        }
        catch
        {
            files.Delete();
            throw;
        }
    }

    private static NoRoomException NoSpace(SnapshotQuota quota, long availableBytes) => new(
        $"it does not fit: snapshots may take {Sizes.Format(quota.LimitBytes)} there ('serve " +
        $"--snapshot-room'), and a copy must leave {Sizes.Format(2 * quota.ReserveBytes)} free",
        availableBytes);

    private Func<long, bool> RoomOn(NodeDisk disk)
    {
        SnapshotQuota quota = store.Quota(disk);
        (long room, long used, long lookedAt) = (quota.SpareBytes, 0, 0);
        return bytes =>
        {
            used += bytes;
            (quota, lookedAt) = used - lookedAt > LookBytes ? (store.Quota(disk), used) : (quota, lookedAt);
            return used <= room && quota.SpareBytes > 0 ? true : throw NoSpace(quota, room);
        };
    }
}
