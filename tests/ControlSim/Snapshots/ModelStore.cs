using Ublk.ControlPlane.Control;
using Ublk.Node.Snapshots.Storage;

namespace Ublk.ControlSim;

/// <summary>Stands for the copies of a <see cref="SnapshotStore"/>, and for its watch of the disks.</summary>
internal sealed class ModelStore(Daemon daemon) : ICopyStore
{
    private readonly HashSet<ModelDisk> _loaded = [];
    private readonly Signal _changed = new();

    public ModelLeases Leases => field ??= new(daemon);

    public ModelCopier Copier => field ??= new(daemon);

    /// <summary>The disks on which something has to give way.</summary>
    public HashSet<ModelDisk> Pressed { get; } = [];

    public string NodeName => daemon.Host.Name;

    public IEnumerable<ModelImage> Images => daemon.Storage.Disks.Where(Load)
        .SelectMany(disk => disk.Images).Where(image => image.Kept is not null);

    public KeptCopy[] Copies =>
        daemon.Cluster.FirstCut.Task.IsCompleted ? [.. Images.Select(one => one.Kept!)] : [];

    public Task Changed => _changed.Next;

    private ClusterState State => daemon.Log.State;

    private CopyReconciler Reconciler => field ??= new(this, Copier, daemon.Log, daemon.Host.Id, daemon.Time);

    public void Map(RpcRoutes routes)
    {
        Leases.Map(routes);
        Copier.Map(routes);
        WriterSide.MapCuts(routes, volume => daemon.Served(volume.Name, volume.Id), daemon.Log);
        routes.MapOrder(SnapshotRpcs.Sync, volume => daemon.Served(volume.Name, volume.Id).ReportAsync());
        routes.Map(SnapshotRpcs.List, (request, _) => Task.FromResult(ReportOf(request.Volume)));
        routes.Map(SnapshotRpcs.Pending, Reconciler.PendingAsync);
        routes.MapOrder(SnapshotRpcs.Delete, request =>
            Leases.IsRead(Required(one => one.Id == request.Id)) && request.SparesRead
                ? throw new CommandException(ExitCode.Busy, "the snapshot is being read")
                : DropAsync(request.Id, EventKinds.SnapshotDeleted, "was deleted"));
        routes.Map(SnapshotRpcs.Space, (query, _) => Task.FromResult(SpaceOf(query)));
        daemon.World.Watch(RunAsync());

        // Histories without snapshots are spared its look at each commit.
        async Task RunAsync()
        {
            await daemon.Cluster.FirstCut.Task;
            await daemon.Time.DelayAsync(0);
            await Reconciler.RunAsync(CancellationToken.None);
        }
    }

    public ModelImage Required(Func<ModelImage, bool> isWanted) => Images.FirstOrDefault(isWanted) ??
        throw new CommandException(ExitCode.NotFound, "the snapshot was deleted meanwhile");

    public bool IsKnown(VolumeRecord volume, uint? replica) =>
        volume.Replicas.FirstOrDefault(one => one.Id == replica) is { } listed
            ? daemon.Host.Disk(listed.Disk).IsReadable : daemon.Storage.Disks.All(disk => disk.IsReadable);

    public void Tell(string volume, EventKind kind, string text) =>
        daemon.World.Trace?.Invoke($"  {NodeName} {kind}: {text}");

    public StoredSnapshot Keep(ModelImage image, CopyRecord record, long? keptAt)
    {
        image.Kept = new KeptCopy(new SnapshotFiles("", image.Id), record) { KeptAt = keptAt };
        image.KeptAtMs = daemon.World.NowMs;
        daemon.World.Trace?.Invoke($"  {image} is kept");
        daemon.World.Checks.ForEach(check => check.OnKept(image));
        _changed.Raise();
        Watch(image.Disk);
        return ReportOf(image);
    }

    public async Task DropAsync(string id, EventKind kind, string what)
    {
        if (Images.FirstOrDefault(one => one.Id == id) is { } image)
        {
            if (!image.Disk.Works)
            {
                await RequireAsync(image.Disk);
            }

            Drop(image, what);
        }
    }

    /// <summary>Deletes the copies beside a replica; false if one is needed, so that all stay.</summary>
    public bool TryRemoveAll(ModelReplica replica, Func<KeptCopy, bool> isNeeded)
    {
        ModelImage[] beside = [.. Images.Where(one => one.Replica == replica)];
        if (beside.Any(one => isNeeded(one.Kept!)))
        {
            return false;
        }

        Leases.EndAll(image => image.Replica == replica);
        Array.ForEach(beside, image => Drop(image, "was deleted with its replica"));
        return true;
    }

    /// <summary>Lets a new replica share the blocks of a snapshot.</summary>
    public void Clone(SnapshotKey source, ModelReplica replica)
    {
        ModelImage image = Required(one => one.Kept!.Key == source && one.Disk == replica.Disk);
        if (image.Kept!.IsDamaged)
        {
            throw new CommandException(ExitCode.Failure, "its copy of the snapshot is damaged");
        }

        foreach ((int at, Block? block) in image.Blocks.Index().Where(one => one.Item is not null))
        {
            replica.Put(at, block, new(Epoch: 1, Sequence: 0));
        }
    }

    public async Task RequireAsync(ModelDisk disk)
    {
        if (!await daemon.Storage.AnswersAsync(disk))
        {
            throw new IOException($"{disk} gives an I/O error");
        }
    }

    public SnapshotQuota QuotaOf(ModelDisk disk) => new(
        daemon.Cluster.SnapshotRoom, disk.IsReadable ? ModelDisk.TotalBytes : 0,
        disk.IsReadable ? disk.FreeBytes : 0, Load(disk) ? [.. disk.Images.Select(UserOf)] : []);

    /// <summary>Is told that a disk may have less space.</summary>
    public void Watch(ModelDisk disk)
    {
        if (disk.Images.Count > 0)
        {
            daemon.Time.After(0, () => daemon.World.Watch(RelieveAsync(disk)));
        }
    }

    private static long OwnBytesOf(ModelImage image) => image.Blocks.BytesBeyond(image.Disk.Images
        .Where(one => one.Replica == image.Replica && one.Kept?.Record.TakenAt > image.Kept?.Record.TakenAt)
        .MinBy(one => one.Kept!.Record.TakenAt)?.Blocks ?? image.Replica.Blocks);

    // Files without a record are left from an earlier daemon.
    private bool Load(ModelDisk disk)
    {
        if (disk.IsReadable && _loaded.Add(disk))
        {
            _ = disk.Images.RemoveAll(image => image.Kept is null);
            disk.Images.ForEach(image => image.Kept = new KeptCopy(image.Kept!.Files, image.Kept.Record));
            Watch(disk);
        }

        return _loaded.Contains(disk);
    }

    private void Drop(ModelImage image, string what, SpaceUse? rank = null)
    {
        Leases.EndAll(one => one == image);
        if (image.Disk.Images.Remove(image))
        {
            daemon.World.Trace?.Invoke($"  {image} {what} {rank}");
            daemon.World.Checks.ForEach(check => check.OnDropped(image, rank));
            _changed.Raise();
        }
    }

    private async Task RelieveAsync(ModelDisk disk)
    {
        if (QuotaOf(disk).Victim is null || !Pressed.Add(disk))
        {
            return;
        }

        await daemon.Time.DelayAsync(20);
        while (!disk.IsLost && QuotaOf(disk) is { Victim: not null } quota)
        {
            if (disk.Works &&
                SnapshotWatch.Ranked(quota, Copies, State, daemon.Time.GetUtcNow()).Victim is { } victim)
            {
                ModelImage image = disk.Images.First(one => one.Id == victim.Id);
                if (image.Kept is { } copy)
                {
                    Reconciler.NoteDrop(copy);
                }

                Drop(image, "was dropped as", victim.Use);
            }
            else
            {
                await daemon.Time.DelayAsync(500);
            }
        }

        _ = Pressed.Remove(disk);
    }

    private SpaceUser UserOf(ModelImage image)
    {
        if (image.Kept is not { Record: var record })
        {
            return new(image.Id, SpaceUse.Cut, default, 0) { SavingBytes = OwnBytesOf(image) };
        }

        SpaceUse use = (record.IsScheduled, Leases.IsRead(image)) switch
        {
            (true, true) => SpaceUse.ScheduledAndRead,
            (true, false) => SpaceUse.Scheduled,
            (false, _) => SpaceUse.Lasting,
        };
        return new(image.Id, use, record.TakenAt, OwnBytesOf(image));
    }

    private StoredSnapshot ReportOf(ModelImage image) => new(image.Id, image.Kept!.Record, OwnBytesOf(image))
    {
        IsRead = Leases.IsRead(image), DataBytes = image.DataBytes,
    };

    private SnapshotStoreReport ReportOf(string? volume)
    {
        ReplicaRecord? own =
            State.VolumeWithId(volume)?.Replicas.FirstOrDefault(one => one.Node == daemon.Host.Id);
        SnapshotQuota quota = QuotaOf(daemon.Host.Disk(own?.Disk ?? DiskRecord.FirstName));
        return new SnapshotStoreReport(
            [.. Images.Where(one => volume is null || one.Replica.Name.Volume == volume).Select(ReportOf)],
            quota.AvailableBytes) { Shortage = quota.Shortage, IsDiskFull = quota.IsDiskFull };
    }

    private ReplicaSpace SpaceOf(PeerSpaceQuery query)
    {
        ModelReplica? replica = daemon.Storage.Find(query.Replica);
        if ((query.Disk is null ? replica?.Disk : daemon.Host.Disk(query.Disk))
            is not { IsReadable: true } disk)
        {
            throw new CommandException(ExitCode.Busy, $"the disk on node {NodeName} is not available");
        }

        foreach (ModelAttachment asking in daemon.Host.Cluster.Daemons.SelectMany(one => one.Volumes.All)
            .Where(one => one.Id == query.Replica.Volume))
        {
            asking.Served.WorksSinceMs ??= daemon.World.NowMs;
        }

        ReplicaSpace space = SpaceSurvey.SpaceOf(query.Replica, $"{disk}", QuotaOf(disk), Copies, State);
        if (Images.FirstOrDefault(one => one.Kept!.Key == query.Source && one.Replica == replica)
            is not { } source)
        {
            return space;
        }

        Block?[] present = source.Replica.Blocks;
        long replaced = present.BytesBeyond(source.Blocks);
        long written = Block.Bytes * source.Blocks
            .Where((block, at) => block is not null && block != present[at] && !disk.IsOwned(present[at]))
            .Count();
        SpaceCost cost = (query.KeepsPresent, space.SharesBlocks) switch
        {
            (true, true) => new(source.Blocks.BytesBeyond(present), replaced),
            (true, false) => new(written + replaced, replaced),
            _ => new(written, replaced - (Block.Bytes * present.Count(disk.IsOwned))),
        };
        return space with { Cost = cost };
    }
}
