using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;
using Ublk.Uring.Native;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>The snapshots that this node keeps, its cuts and its readings. Any thread.</summary>
/// <param name="room">How much of each disk they may take.</param>
internal sealed partial class SnapshotStore(VolumeServices host, SnapshotRoom room)
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, Kept> _kept = new(StringComparer.Ordinal);
    private readonly SnapshotFolders _folders = new(host);

    // For each disk: orders the writing of a record and the end of its hold.
    private readonly ConcurrentDictionary<NodeDisk, SerialQueue> _records = [];

    private string NodeName => _folders.NodeName;

    /// <summary>Reads the records, and begins to answer questions. Blocks.</summary>
    public void Open(RpcRoutes routes)
    {
        LoadDisks();
        routes.Map(SnapshotRpcs.List, (request, ended) => Task.Run(() => ReportOf(request.Volume), ended));
        routes.Map(SnapshotRpcs.Cut, (request, _) => CutAsync(request));
        routes.Map(SnapshotRpcs.Save, SaveAsync);
        routes.Map(
            SnapshotRpcs.Keep,
            (request, _) => RecordsOf(Renewed(request.Id)).RunAsync(() => Task.Run(() => Keep(request))));
        routes.MapOrder(SnapshotRpcs.Discard, DiscardAsync);
        routes.MapOrder(SnapshotRpcs.Delete, DeleteAsync);
        routes.Map(SnapshotRpcs.Open, (id, ended) => Task.Run(() => OpenAsync(id), ended));
        routes.MapOrder(SnapshotRpcs.Renew, id => Task.FromResult(Renewed(id)));
        routes.MapOrder(SnapshotRpcs.Close, id => EndAsync(id, "it was closed"));
        routes.Map(SnapshotRpcs.Ranges, RangesAsync);
        routes.MapBytes(SnapshotRpcs.Read, ReadAsync);
    }

    /// <summary>Deletes all snapshots of a closed replica; none if a manual one is to be spared.</summary>
    /// <returns>The snapshots for whose sake all stay; empty if all are gone.</returns>
    public async Task<IReadOnlyList<SnapshotRecord>> RemoveAllAsync(
        ReplicaName replica, string image, bool sparesManual)
    {
        LoadDisks();
        _folders.RequireRead(image);
        SnapshotRecord[] Spared() => [.. AllKept().Select(one => one.Record)
            .Where(record => sparesManual && record.Replica == replica && !record.IsScheduled)];

        Task leases;
        lock (_lock)
        {
            leases = Spared().Length > 0 ? Task.CompletedTask : Task.WhenAll([.. _leases.Values
                .Where(lease => lease.Replica == replica)
                .Select(lease => End(lease, "its replica was removed"))]);
        }

        // A cut may become a snapshot until its hold has ended.
        await leases;
        if (Spared() is [_, ..] spared)
        {
            return spared;
        }

        foreach (Kept kept in AllKept().Where(one => one.Record.Replica == replica))
        {
            await DropAsync(kept.Files.Id, "was deleted with its replica");
        }

        await Task.Run(() => SnapshotFiles.DeleteAll(image + SnapshotFiles.Suffix));
        return [];
    }

    // A block that has left the image never returns, so only the next newer file can share it.
    private static long OwnBytesOf(SnapshotFiles files, string newer)
    {
        try
        {
            return FileExtents.BytesBeyond(files.Image, newer) + new FileInfo(files.Versions).Length;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return 0; // It is being deleted; or its next reader learns what is wrong.
        }
    }

    private SerialQueue RecordsOf(SnapshotLease lease) => _records.GetOrAdd(lease.Disk, _ => new());

    private void LoadDisks() => _folders.Load(
        onFound: (files, record) =>
        {
            lock (_lock)
            {
                _kept[files.Id] = new Kept(files, record);
                Wake();
            }
        },
        onRemoved: disk =>
        {
            lock (_lock)
            {
                Kept[] gone = [.. _kept.Values.Where(one => IsOn(disk, one.Files))];
                Array.ForEach(gone, one => _kept.Remove(one.Files.Id));
            }
        });

    private static bool IsOn(NodeDisk disk, SnapshotFiles files) =>
        files.Image.StartsWith(disk.Folder + '/', StringComparison.Ordinal);

    private SnapshotStoreReport ReportOf(string? volume)
    {
        LoadDisks();
        VolumeRecord? asked = host.Metadata.State.Volumes.FirstOrDefault(one => one.Id == volume);
        SnapshotQuota quota = Quota(asked is not null && VolumePlaces.LocalOf(asked, host) is { } own
            ? host.Replicas.DiskOf(new ReplicaName(asked.Id, own.Id)) : host.Replicas.Disks.First);
        lock (_lock)
        {
            return new SnapshotStoreReport(
                [
                    .. _kept.Values.Where(one => volume is null || one.Record.Replica.Volume == volume)
                        .Select(one => new StoredSnapshot(one.Files.Id, one.Record, one.OwnBytes ?? 0)),
                ],
                quota.AvailableBytes) { Shortage = quota.Shortage };
        }
    }

    private StoredSnapshot Keep(PeerKeepRequest request)
    {
        SnapshotLease lease = Renewed(request.Id);
        if (lease is not { Name: { } name, Method: { } method })
        {
            throw new CommandException(ExitCode.Busy, $"the cut of volume {lease.Volume} is not saved");
        }

        var record = new SnapshotRecord
        {
            Format = SnapshotRecord.CurrentFormat, Volume = lease.Volume, Replica = lease.Replica,
            Name = name, TakenAt = request.TakenAt, SizeBytes = lease.Facts.SizeBytes,
            Mark = lease.Facts.Mark,
            Method = method == SaveMethod.Reflink ? SnapshotMethod.Reflink : SnapshotMethod.Copy,
            Consistency = request.Consistency, IsScheduled = request.IsScheduled, Group = request.Group,
        };
        long ownBytes = OwnBytesOf(lease.Files, host.Replicas.ImageOf(lease.Replica));
        lease.Files.Write(record);
        lock (_lock)
        {
            _kept[request.Id] = new Kept(lease.Files, record) { OwnBytes = ownBytes };
            _ = _leases.Remove(request.Id);
            Wake();
        }

        host.Tell(lease.Volume, "snapshot-created", $"snapshot {record} is kept on node {NodeName}");
        return new StoredSnapshot(request.Id, record, ownBytes);
    }

    private async Task DiscardAsync(string id)
    {
        await EndAsync(id, "its coordinator gave it up");
        await DropAsync(id, "was deleted, because its command failed");
    }

    private Task DeleteAsync(PeerDeleteRequest request)
    {
        lock (_lock)
        {
            SnapshotRecord record = Required(request.Id).Record;
            return request.SparesRead && ReadersOf(request.Id).Any()
                ? throw new CommandException(ExitCode.Busy, $"snapshot {record} is being read")
                : DropAsync(request.Id, "was deleted");
        }
    }

    // Its readings end before its image shrinks.
    private async Task DropAsync(string id, string what, bool isAsked = true)
    {
        Kept? kept;
        Task readers;
        lock (_lock)
        {
            if (!_kept.Remove(id, out kept))
            {
                return;
            }

            readers = Task.WhenAll([.. ReadersOf(id).Select(lease => End(lease, $"its snapshot {what}"))]);
        }

        await readers.ConfigureAwait(ConfigureAwaitOptions.ForceYielding);
        kept.Files.Delete();
        SnapshotRecord record = Current(kept.Record);
        host.Tell(record.Volume, isAsked ? "snapshot-deleted" : "snapshot-dropped",
            $"snapshot {record} on node {NodeName} {what}");
    }

    private SnapshotRecord Current(SnapshotRecord record) =>
        record.Of(host.Metadata.State.Volumes.FirstOrDefault(volume => volume.Id == record.Replica.Volume));

    private Kept[] AllKept()
    {
        lock (_lock)
        {
            return [.. _kept.Values];
        }
    }

    private Kept Required(string id)
    {
        lock (_lock)
        {
            return _kept.GetValueOrDefault(id) ??
                throw new CommandException(ExitCode.NotFound, "the snapshot was deleted meanwhile");
        }
    }

    private sealed record Kept(SnapshotFiles Files, SnapshotRecord Record)
    {
        // As last counted; null before that.
        public long? OwnBytes { get; set; }
    }
}
