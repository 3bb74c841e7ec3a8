using Ublk.Node.Disks;
using Ublk.Node.Hosting;
using Ublk.Node.Snapshots.Storage;
using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime;

namespace Ublk.ControlSim;

/// <summary>Stands for a daemon's replicas and disks, and makes its report.</summary>
internal sealed class ModelStorage(Daemon daemon) : INodeStorage
{
    public string DataDirectory => "/data";

    public BackgroundPace Background => new(new Contention(), daemon.Time);

    /// <summary>Those that the daemon's metadata lists.</summary>
    public IEnumerable<ModelDisk> Disks =>
        (State.Node(Host.Id)?.Disks ?? DiskRecord.Usual).Select(disk => Host.Disk(disk.Name));

    public IEnumerable<ModelReplica> Replicas => Disks.SelectMany(disk => disk.Replicas);

    public IEnumerable<(string Volume, ScrubState? State)> Scrubs =>
        [.. daemon.Volumes.All.Select(one => (one.Id, one.Scrub.State))];

    public IEnumerable<(SnapshotKey Key, uint Replica, bool IsDamaged)> Copies =>
        daemon.Store.Copies.Select(copy => (copy.Key, copy.Record.Replica.Replica, copy.IsDamaged));

    public int Reopenings { get; set; }

    private Host Host => daemon.Host;

    private ClusterState State => daemon.Log.State;

    public void Map(RpcRoutes routes)
    {
        routes.Map(NodeRpcs.Report, (only, _) => Task.FromResult(daemon.Work.AddTo(Report(only))));
        routes.MapOrder(NodeRpcs.TryDisks, async _ =>
        {
            while (Disks.Any(disk => disk is { HungSinceMs: not null, IsReadable: true }))
            {
                await daemon.Time.DelayAsync(500);
            }
        });
        routes.Map(NodeRpcs.MakeReplica, MakeAsync);
        routes.MapOrder(NodeRpcs.MakeSpace, async request =>
        {
            ModelReplica replica = Find(request.Name) ??
                throw new CommandException(ExitCode.NotFound, $"{request.Name} is not on this node");
            await RequireAsync(replica.Disk, request.SizeBytes - replica.SizeBytes);
        });
    }

    public ModelReplica? Find(ReplicaName name) => Replicas.FirstOrDefault(one => one.Name == name);

    public Task<ReplicaName[]> UnfilledAsync() => Task.FromResult<ReplicaName[]>([]);

    public Task<Dictionary<ReplicaName, string>> DamageAsync() => Task.FromResult(
        Replicas.Where(one => one.Damage is not null).ToDictionary(one => one.Name, one => one.Damage!));

    public bool IsReadable(string disk) => Host.Disk(disk).IsReadable;

    public async Task<DiskRecord> PrepareDiskAsync(DiskRecord disk, bool isNew)
    {
        await RequireAsync(Host.Disk(disk.Name), 0);
        return disk;
    }

    public Task<bool> IsMissingAsync(string disk) =>
        Task.FromResult(Host.Disk(disk).State == DiskState.Missing);

    public Task<DiskFolder[]> FoldersInAsync(string path) => Task.FromResult<DiskFolder[]>(
        Host.Disks[1] is { FolderNode: { } node, IsMounted: true, IsLost: false } disk && disk.Path == path
            ? [new($"{path}/qublk-{node}", node, disk.Name, disk.Replicas.Count > 0)] : []);

    public async Task<DiskRecord> AdoptDiskAsync(DiskRecord disk, DiskFolder found)
    {
        Host.Disk(disk.Name).FolderNode = Host.Id;
        daemon.Cluster.Stir();

        // A daemon that is killed meanwhile leaves a renamed folder that the metadata does not know.
        await daemon.Time.DelayAsync(daemon.World.Random.Next(1, 1000));
        return disk;
    }

    public Task CheckDiskAsync(string disk) => Task.CompletedTask;

    public IEnumerable<string> OlderThan(TimeSpan life, IReadOnlyList<string> orphans)
    {
        foreach (ModelReplica replica in Replicas.ToArray())
        {
            long now = daemon.World.NowMs;
            replica.OrphanSinceMs =
                orphans.Contains(replica.Image, StringComparer.Ordinal) ? replica.OrphanSinceMs ?? now : null;
            if (now - replica.OrphanSinceMs >= life.TotalMilliseconds)
            {
                yield return replica.Image;
            }
        }
    }

    public ReplicaFilesFound? FilesOf(ReplicaName name) =>
        Find(name) is { Disk.IsReadable: false } ? null : new(Find(name)?.Incarnation);

    public async Task<string?> RemoveAsync(
        ReplicaName name, Func<ReplicaFilesFound, string?> reasonToKeep, Func<KeptCopy, bool> isNeeded)
    {
        ModelDisk? disk = Find(name)?.Disk ?? Disks.FirstOrDefault(one => !one.IsReadable);
        if (disk is not null && !await AnswersAsync(disk))
        {
            return $"its disk cannot be used ({disk.Problem})";
        }

        if (Find(name) is not { } replica)
        {
            return null;
        }

        if (reasonToKeep(new ReplicaFilesFound(replica.Incarnation)) is { } reason)
        {
            return reason;
        }

        if (!daemon.Store.TryRemoveAll(replica, isNeeded))
        {
            return "the replica has snapshots that have too few other copies";
        }

        daemon.World.Trace?.Invoke($"  {replica} of {name.Volume[..4]} is deleted");
        daemon.World.Checks.ForEach(check => check.OnDeleting(replica));
        _ = replica.Disk.Replicas.Remove(replica);
        return null;
    }

    /// <summary>Takes the time of some work on a disk, which is long if that hangs.</summary>
    public async Task<bool> AnswersAsync(ModelDisk disk)
    {
        if (!disk.IsReadable)
        {
            return false;
        }

        do
        {
            await daemon.Time.DelayAsync(disk.Works ? daemon.World.Random.Next(1, 100) : 500);
        }
        while (disk.HungSinceMs is not null);
        return disk.Works;
    }

    public long PromisedOn(ModelDisk disk) => disk.Replicas.Sum(replica => ListerOf(replica) is { } volume
        ? Math.Max(0, volume.Configuration.SizeBytes - replica.AllocatedBytes) : 0);

    private VolumeRecord? ListerOf(ModelReplica replica) =>
        State.VolumeWithId(replica.Name.Volume) is { } volume &&
        volume.Replicas.Any(one => one.Id == replica.Name.Replica) ? volume : null;

    private async Task RequireAsync(ModelDisk disk, long bytes)
    {
        if (!await AnswersAsync(disk))
        {
            throw new CommandException(ExitCode.Failure, disk.Problem!);
        }

        var capacity = new NodeCapacity(Host.Id, disk.FreeBytes, PromisedOn(disk));
        if (bytes > 0 && capacity.ProblemOf(bytes, State.Overcommit) is { } problem)
        {
            throw new CommandException(ExitCode.Failure, $"{disk} {problem}") { Reason = Reasons.NoSpace };
        }
    }

    private async Task<Nothing> MakeAsync(PeerReplicaRequest request, CancellationToken ended)
    {
        ReplicaName name = request.Name;
        VolumeRecord? volume = (await daemon.Log.ReadAsync(ended)).VolumeWithId(name.Volume);
        ReplicaRecord record =
            volume?.Replicas.FirstOrDefault(one => one.Id == name.Replica && one.Node == Host.Id) ??
            throw new CommandException(ExitCode.NotFound, $"{name} does not belong to this node");
        if (request.IsFirst ? volume.Standing != VolumeStanding.Creating : volume.IsWanted(name.Replica))
        {
            throw new CommandException(ExitCode.Busy, $"{name} already votes");
        }

        ModelDisk disk = Host.Disk(record.Disk);
        await RequireAsync(disk, disk.Find(name) is null ? request.SizeBytes : 0);
        if (disk.Find(name) is null)
        {
            var made = new ModelReplica(disk, request);
            if (request.CloneOf is { } source)
            {
                daemon.Store.Clone(source, made);
            }

            disk.Replicas.Add(made);
            daemon.Cluster.Stir();
        }

        return Nothing.Value;
    }

    private NodeReport Report(ReportScope? only)
    {
        DiskView[] disks = [.. Disks.Select(disk => new DiskView
        {
            Node = Host.Name, Name = disk.Name, Path = $"/{disk.Name}", State = disk.State,
            Problem = disk.Problem, FreeBytes = disk.IsReadable ? disk.FreeBytes : 0,
            TotalBytes = disk.IsReadable ? ModelDisk.TotalBytes : 0, PromisedBytes = PromisedOn(disk),
            IsEncrypted = disk.IsReadable ? disk.IsEncrypted : null,
        })];
        return new NodeReport
        {
            Node = Host.Id, Version = $"0.{Host.Level}", Level = Host.Level, Disks = disks,
            FreeBytes = disks.Sum(disk => disk.FreeBytes), TotalBytes = disks.Sum(disk => disk.TotalBytes),
            PromisedBytes = disks.Sum(disk => disk.PromisedBytes),
            DiskProblem =
                disks.All(disk => disk.Problem is not null) ? disks.FirstOrDefault()?.Problem : null,
            CertificateExpiresAt = daemon.Time.GetUtcNow().AddDays(90),
            HasDevices = Host.HasDevices, NvmePaths = daemon.Volumes.NvmePaths,
            Control = daemon.Control.Notes, Laggards = daemon.Control.Laggards,
            BrokenLinks = daemon.Control.BrokenLinks, LogProblem = daemon.Log.LogFault?.Problem,
            Log = daemon.Log.Progress,
            Attachments = [.. daemon.Volumes.All.Where(one => only is null || one.Id == only.Volume)
                .Select(one => one.Report())],
            Replicas = [.. StatusesOf(only)],
            Orphans = [.. Replicas.Where(one => only is null && one.Disk.IsReadable && ListerOf(one) is null)
                .Select(one => one.Image)],
        };
    }

    private IEnumerable<ReplicaStatus> StatusesOf(ReportScope? only) => State.Volumes
        .Where(volume => only is null || volume.Id == only.Volume)
        .SelectMany(volume => volume.Replicas.Where(one => one.Node == Host.Id).Select(
            one => daemon.Cluster.Find(volume, one)?.Status() ?? new ReplicaStatus
            {
                Name = new(volume.Id, one.Id), Image = "/missing.img", IsOpen = false,
                Fault = ReplicaFault.FileMissing, Problem = "its image is missing",
            }));
}
