using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Node.Volumes;
using Ublk.Replication.Snapshots;

namespace Ublk.Node.Snapshots.Storage;

/// <summary>The copies of snapshots that this node keeps. Any thread.</summary>
/// <param name="room">How much of each disk they may take.</param>
internal sealed partial class SnapshotStore(VolumeServices host, SnapshotRoom room, IRpcClient nodes)
    : ILocalSnapshots, ICopyStore
{
    private readonly Lock _lock = new();
    private readonly Dictionary<string, KeptCopy> _kept = new(StringComparer.Ordinal);
    private readonly SnapshotFolders _folders = new(host);

    // For each disk: orders the writing of a record and the end of its hold, or of its replica.
    private readonly ConcurrentDictionary<NodeDisk, SerialQueue> _records = [];
    private TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);

    public string NodeName => _folders.NodeName;

    public KeptCopy[] Copies
    {
        get
        {
            lock (_lock)
            {
                return [.. _kept.Values];
            }
        }
    }

    /// <summary>Completes when a copy or a lease comes, or a copy goes.</summary>
    public Task Changed => Volatile.Read(ref _changed).Task;

    public bool IsIdle
    {
        get
        {
            lock (_lock)
            {
                return _kept.Count + _leases.Count + _ended.Count == 0;
            }
        }
    }

    private CopyReconciler Reconciler => field ??=
        new(this, new CopyMaker(this, nodes, host), host.Metadata, host.Node.Value, host.Time);

    public void Tell(string volume, EventKind kind, string text) => host.Tell(volume, kind, text);

    /// <summary>Runs until it is cancelled, and then ends all holds.</summary>
    public async Task RunAsync(Func<Task, Task> watch, CancellationToken ending)
    {
        Task[] loops = new SnapshotWatch(this, Reconciler, host).Start(ending);
        await Task.WhenAll(loops.Select(watch)).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        Task leases;
        lock (_lock)
        {
            leases = Task.WhenAll([.. _leases.Values.Select(lease => End(lease, "its daemon is stopping"))]);
        }

        await leases;
    }

    /// <summary>Reads the records, and begins to answer questions. Blocks.</summary>
    public void Open(RpcRoutes routes)
    {
        LoadDisks();
        routes.Map(SnapshotRpcs.List, (request, ended) => Task.Run(() => ReportOf(request.Volume), ended));
        routes.Map(SnapshotRpcs.Cut, (request, _) => CutAsync(request));
        routes.Map(SnapshotRpcs.Save, SaveAsync);
        routes.Map(SnapshotRpcs.Digest, (id, _) => Task.FromResult(Renewed(id).Digest ?? ""));
        routes.Map(
            SnapshotRpcs.Keep,
            (request, _) =>
                RecordsOf(Renewed(request.Id).Disk).RunAsync(() => Task.Run(() => Keep(request))));
        routes.MapOrder(SnapshotRpcs.Discard, DiscardAsync);
        routes.MapOrder(SnapshotRpcs.Delete, DeleteAsync);
        routes.Map(SnapshotRpcs.Open, (id, ended) => Task.Run(
            () => OpenAsync(Required(copy => copy.Files.Id == id), repairs: true), ended));
        routes.Map(SnapshotRpcs.OpenCopy, (request, ended) => Task.Run(
            () => OpenAsync(
                Required(
                    copy => copy.Key == request.Snapshot && copy.Record.Replica.Replica == request.Replica),
                repairs: false),
            ended));
        routes.MapOrder(SnapshotRpcs.Renew, id => Task.FromResult(Renewed(id)));
        routes.Map(SnapshotRpcs.VolumeOf, (id, _) => Task.FromResult(Renewed(id).Replica.Volume));
        routes.MapOrder(SnapshotRpcs.Close, id => EndAsync(id, "it was closed"));
        routes.Map(SnapshotRpcs.Ranges, RangesAsync);
        routes.MapBytes(SnapshotRpcs.Read, ReadAsync);
        routes.MapBytes(SnapshotRpcs.ReadVersions, ReadVersionsAsync);
        var scrubber = new CopyScrubber(this, nodes, host);
        routes.Map(SnapshotRpcs.Scrub, scrubber.ContinueAsync);
        routes.Map(SnapshotRpcs.Verify, (id, ended) => Task.Run(
            () => scrubber.VerifyOwnBlocksAsync(Required(copy => copy.Files.Id == id), ended), ended));
        routes.Map(SnapshotRpcs.Space, new SpaceSurvey(this, host).AnswerAsync);
        routes.Map(SnapshotRpcs.Pending, Reconciler.PendingAsync);
    }

    /// <summary>Whether all copies beside a replica are known; null asks for all of this node.</summary>
    public bool IsKnown(VolumeRecord volume, uint? replica) =>
        volume.Replicas.FirstOrDefault(one => one.Id == replica) is { } listed
            ? host.Replicas.Disks.Find(listed.Disk) is { } disk && _folders.IsRead(disk)
            : host.Replicas.Disks.All.All(_folders.IsRead);

    /// <summary>A replica's next newer snapshot, or else its next older one; null for none.</summary>
    public async Task<SavedImage?> NeighbourAsync(ReplicaName replica, DateTimeOffset takenAt) =>
        Copies.Where(copy => copy.Record.Replica == replica)
            .MinBy(copy => (copy.Record.TakenAt < takenAt, (copy.Record.TakenAt - takenAt).Duration()))
            is { Record.Method: SnapshotMethod.Reflink } nearest ? await nearest.TryOpenSoundAsync() : null;

    public async Task<SavedImage> OpenSoundAsync(SnapshotKey snapshot, NodeDisk disk) =>
        await Required(copy => copy.Key == snapshot && copy.Files.IsOn(disk)).TryOpenSoundAsync() ??
        throw new CommandException(ExitCode.Failure, "its copy of the snapshot is damaged");

    public IReadOnlyDictionary<ReplicaName, long> OwnBytes() => Copies.GroupBy(copy => copy.Record.Replica)
        .ToDictionary(copies => copies.Key, copies => copies.Sum(copy => copy.OwnBytes ?? 0));

    public long ScheduleSpaceOf(DiskView disk) => host.Replicas.Disks.Find(disk.Name) is { } found
        ? Quota(found, disk.TotalBytes, disk.FreeBytes).ScheduleBytes : 0;

    /// <summary>
    /// Makes the synced files of a new copy exist, unless its replica was removed meanwhile.
    /// </summary>
    public Task AddAsync(KeptCopy copy, NodeDisk disk) => RecordsOf(disk).RunAsync(() => Task.Run(() =>
    {
        if (host.Replicas.Find(copy.Record.Replica) is null)
        {
            throw new IOException("the replica was removed");
        }

        Add(copy);
        host.Tell(
            copy.Record.Volume, EventKinds.SnapshotCopied,
            $"snapshot {copy.Record} is copied to node {NodeName}");
    }));

    /// <summary>Replaces the record of a copy, unless that was deleted meanwhile.</summary>
    public Task AmendAsync(KeptCopy copy, CopyRecord record) =>
        IfKeptAsync(copy, () => copy.Files.Write(copy.Record = record));

    /// <summary>Changes the files of a copy, unless its deletion has begun. None begins meanwhile.</summary>
    public Task IfKeptAsync(KeptCopy copy, Action change) =>
        RecordsOf(host.Replicas.DiskOf(copy.Record.Replica)).RunAsync(() => Task.Run(() =>
        {
            if (Copies.Contains(copy))
            {
                change();
            }
        }));

    /// <summary>Remembers the result of a check; only in memory, if the disk takes no writes.</summary>
    public async Task MarkAsync(KeptCopy copy, bool isDamaged)
    {
        if (copy.IsDamaged != isDamaged)
        {
            CopyRecord record = copy.Record with { IsDamaged = isDamaged };
            await AmendAsync(copy, record).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Deletes all snapshots of a closed replica; none if one of them needs its copy.</summary>
    /// <returns>The snapshots for whose sake all stay; empty if all are gone.</returns>
    public async Task<IReadOnlyList<CopyRecord>> RemoveAllAsync(
        ReplicaName replica, string image, Func<KeptCopy, bool> isNeeded)
    {
        LoadDisks();
        _folders.RequireRead(image);
        CopyRecord[] Spared() => [.. Copies
            .Where(one => one.Record.Replica == replica && isNeeded(one)).Select(one => one.Record)];
        Task leases = Task.CompletedTask;
        lock (_lock)
        {
            if (Spared().Length == 0)
            {
                leases = Task.WhenAll([.. _leases.Values
                    .Where(lease => lease.Replica == replica)
                    .Select(lease => End(lease, "its replica was removed"))]);
            }
        }

        // A cut may become a snapshot until its hold has ended, and a copy may be about to be added.
        await leases;
        await RecordsOf(host.Replicas.DiskOf(replica)).RunAsync(() => Task.CompletedTask);
        if (Spared() is [_, ..] spared)
        {
            return spared;
        }

        foreach (KeptCopy kept in Copies.Where(one => one.Record.Replica == replica))
        {
            await DropAsync(kept.Files.Id, EventKinds.SnapshotDeleted, "was deleted with its replica");
        }

        await Task.Run(() => SnapshotFiles.DeleteAll(SnapshotFiles.FolderOf(image)));
        return [];
    }

    /// <summary>Deletes a copy. Its readings end before its image shrinks.</summary>
    /// <param name="what">Ends the sentence of the event.</param>
    public async Task DropAsync(string id, EventKind kind, string what)
    {
        KeptCopy? kept;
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
        await RecordsOf(host.Replicas.DiskOf(kept.Record.Replica)).RunAsync(() => Task.CompletedTask);
        try
        {
            if (kind == EventKinds.SnapshotDeleted && host.Replicas.Find(kept.Record.Replica) is not null)
            {
                await SpareMaker.TryMakeAsync(this, kept);
            }

            kept.Files.Delete();
        }
        finally
        {
            Wake();
        }

        CopyRecord record = kept.Record.In(host.Metadata.State);
        host.Tell(record.Volume, kind, $"snapshot {record} on node {NodeName} {what}");
    }

    public SnapshotQuota Quota(NodeDisk disk)
    {
        var drive = new DriveInfo(disk.Folder);
        return disk.IsReadable ? Quota(disk, drive.TotalSize, drive.AvailableFreeSpace) : Quota(disk, 0, 0);
    }

    private SnapshotQuota Quota(NodeDisk disk, long diskBytes, long freeBytes)
    {
        lock (_lock)
        {
            return new SnapshotQuota(room, diskBytes, freeBytes,
            [
                .. _kept.Values.Where(kept => kept.Files.IsOn(disk)).Select(kept => new SpaceUser(
                    kept.Files.Id, kept.UseOfSpace(isRead: ReadersOf(kept.Files.Id).Any()),
                    kept.Record.TakenAt, kept.OwnBytes ?? 0)),

                // To drop a temporary cut that has saved nothing would free nothing.
                .. Lasting.Where(lease => lease.Disk == disk).Where(
                    lease => lease is { Cut.SavedBytes: > 0 } or { Cut: not null, Name: not null })
                    .Select(lease => new SpaceUser(
                        lease.Facts.Id, SpaceUse.Cut, lease.Since,
                        lease.Cut!.Problem is null ? lease.Cut.SavedBytes : 0)
                    {
                        SavingBytes = lease.SavingBytes,
                    }),
            ])
            {
                TitleOf = id => Array.Find(Copies, one => one.Files.Id == id) is { } copy
                    ? $"{copy.Record.In(host.Metadata.State)}" : null,
            };
        }
    }

    private SerialQueue RecordsOf(NodeDisk disk) => _records.GetOrAdd(disk, _ => new());

    private void Wake() => Interlocked
        .Exchange(ref _changed, new(TaskCreationOptions.RunContinuationsAsynchronously)).SetResult();

    public void LoadDisks() => _folders.Load(
        onFound: (files, record) => Note(new KeptCopy(files, record)),
        onRemoved: disk =>
        {
            lock (_lock)
            {
                foreach (KeptCopy copy in Copies.Where(one => one.Files.IsOn(disk)))
                {
                    _ = _kept.Remove(copy.Files.Id);
                }
            }

            Wake();
        });

    private void Add(KeptCopy copy)
    {
        KeptCopy[] chain = Array.FindAll(Copies, one => one.Record.Replica == copy.Record.Replica);
        KeptCopy? newer = chain.Where(one => one.TakenAt > copy.TakenAt).MinBy(one => one.TakenAt);
        copy.OwnBytes ??= copy.CountBytes(newer, host.Replicas.ImageOf(copy.Record.Replica));
        copy.Files.Write(copy.Record);
        chain.Where(one => one.TakenAt < copy.TakenAt).MaxBy(one => one.TakenAt)?.ShareWith(copy);
        Note(copy);
    }

    private void Note(KeptCopy copy)
    {
        lock (_lock)
        {
            _kept[copy.Files.Id] = copy;
            _ = _leases.Remove(copy.Files.Id);
        }

        Wake();
    }

    private SnapshotStoreReport ReportOf(string? volume)
    {
        LoadDisks();
        VolumeRecord? asked = host.Metadata.State.VolumeWithId(volume);
        SnapshotQuota quota = SnapshotWatch.QuotaAfterRelease(
            this, asked is not null && VolumePlaces.LocalOf(asked, host) is { } own
                ? host.Replicas.DiskOf(new ReplicaName(asked.Id, own.Id)) : host.Replicas.Disks.First);
        return new SnapshotStoreReport(
            [.. Copies.Where(one => volume is null || one.Key.Volume == volume).Select(ReportOf)],
            quota.AvailableBytes) { Shortage = quota.Shortage, IsDiskFull = quota.IsDiskFull };
    }

    private StoredSnapshot ReportOf(KeptCopy copy)
    {
        lock (_lock)
        {
            return new StoredSnapshot(copy.Files.Id, copy.Record, copy.OwnBytes ?? 0)
            {
                IsRead = ReadersOf(copy.Files.Id).Any(), DataBytes = copy.DataBytes,
            };
        }
    }

    private StoredSnapshot Keep(PeerKeepRequest request)
    {
        SnapshotLease lease = Renewed(request.Id);
        KeptCopy copy = lease.CopyFor(request, keptAt: host.Time.GetTimestamp());
        Add(copy);
        host.Tell(
            lease.Volume, EventKinds.SnapshotCreated, $"snapshot {copy.Record} is kept on node {NodeName}");
        return ReportOf(copy);
    }

    // A copy that this node has had recorded meanwhile is a snapshot, whatever has become of its command.
    private async Task DiscardAsync(string id)
    {
        await EndAsync(id, "its coordinator gave it up");
        ClusterState state = host.Metadata.State;
        if (!Array.Exists(Copies, one => one.Files.Id == id && state.Snapshot(one.Key)?.IsDeleted == false))
        {
            await DropAsync(id, EventKinds.SnapshotDeleted, "was deleted, because its command failed");
        }
    }

    private Task DeleteAsync(PeerDeleteRequest request)
    {
        lock (_lock)
        {
            CopyRecord record = Required(copy => copy.Files.Id == request.Id).Record;
            return request.SparesRead && ReadersOf(request.Id).Any()
                ? throw new CommandException(ExitCode.Busy, $"snapshot {record} is being read")
                : DropAsync(request.Id, EventKinds.SnapshotDeleted, "was deleted");
        }
    }

    private KeptCopy Required(Predicate<KeptCopy> isWanted) => Array.Find(Copies, isWanted) ??
        throw new CommandException(ExitCode.NotFound, "the snapshot was deleted meanwhile");
}
