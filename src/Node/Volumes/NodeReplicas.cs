using System.Collections.Concurrent;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Disks;
using Ublk.Replication.Meters;
using Ublk.Replication.Runtime;
using Ublk.Replication.Snapshots;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>
/// Creates, serves and closes a node's replicas according to the metadata. Files that the metadata does not
/// list are never touched, because the metadata may be wrong. Any thread.
/// </summary>
internal sealed partial class NodeReplicas
{
    /// <summary>Ends the name of an empty file beside an image whose number was given out again.</summary>
    public const string ForgottenMark = ".forgotten";

    private static readonly TimeSpan s_openLimit = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan s_leaveLimit = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan s_checkPause = TimeSpan.FromSeconds(2);

    private readonly NodeDirectory _directory;
    private readonly IClusterMetadata _metadata;
    private readonly NodeLoops _loops;
    private readonly TimeProvider _time;
    private readonly SpaceReservations _room;
    private readonly Lock _lock = new();
    private readonly Dictionary<ReplicaName, Served> _served = [];
    private readonly ConcurrentDictionary<NodeDisk, bool> _marked = [];
    private Dictionary<NodeDisk, Task> _serving = [];

    /// <summary>Starts with no replicas served.</summary>
    public NodeReplicas(
        NodeDirectory directory, IClusterMetadata metadata, NodeDisks disks, NodeLoops loops,
        TimeProvider time)
    {
        (_directory, _metadata, Disks, _loops, _time) = (directory, metadata, disks, loops, time);
        _room = new SpaceReservations(directory, name => Find(name)?.Image, time);
        disks.OnUnreadable = DistrustLivePages;
    }

    /// <summary>The most replicas that this node takes.</summary>
    public static int Limit { get; } = ReplicaLimit.For(ProcessSetup.MaxOpenFiles());

    public NodeDisks Disks { get; }

    /// <summary>Serves the replicas of the disks that answer at once; the others follow later.</summary>
    public async Task StartAsync()
    {
        await Task.WhenAll(Disks.All.Select(disk => Task.Run(() => disk.Check(isDoubted: false))))
            .WaitAtMostAsync(s_checkPause, _time);
        _ = await TryServeAsync(_metadata.State, s_openLimit);
    }

    /// <summary>
    /// Checks the disks, and serves replicas when they are newly listed or their disk is back. A node that
    /// was killed just after creating a replica does not yet know of it when it restarts.
    /// </summary>
    /// <param name="ending">Stops following.</param>
    public Task FollowAsync(CancellationToken ending) =>
        Task.WhenAny(CheckDisksAsync(ending), ServeNewAsync(ending)).Unwrap();

    /// <summary>After the replicas were closed: so a copy from this run will be seen to be old.</summary>
    public async Task LeaveAsync() =>
        await Task.WhenAll(_marked.Keys.Select(disk => Task.Run(() => RenewMark(disk))))
            .WaitAtMostAsync(s_checkPause, _time);

    /// <summary>A replica that is served, on the loop of its volume; null for one that is not.</summary>
    public ServedReplica? Find(ReplicaName name) => FindServed(name)?.Replica;

    /// <summary>Creates a replica and serves it; a matching existing replica is kept.</summary>
    /// <exception cref="CommandException">
    /// There is not enough free space, or a different replica is at that path; nothing was changed.
    /// </exception>
    /// <param name="original">The snapshot that it is a clone of; null for none.</param>
    public async Task MakeAsync(PeerReplicaRequest request, NodeDisk disk, SavedImage? original)
    {
        // Files of that name on another disk are an earlier replica's too.
        NodeDisk? holder = await Task.Run(() => Disks.All.FirstOrDefault(one => HasFiles(one, request.Name)));
        if (!disk.IsReadable)
        {
            throw new CommandException(ExitCode.Failure, disk.Health.Problem ?? "its disk has failed");
        }

        await disk.ChangeAsync(
            () => MakeInTurnAsync(request, disk, ImageOn(holder ?? disk, request.Name), original));
    }

    /// <summary>Stops serving a replica, and then lets nothing else use its files for a while.</summary>
    /// <param name="name">The replica; it need not exist.</param>
    /// <param name="use">Gets the path of its image.</param>
    /// <exception cref="CommandException">Its volume is attached here, and needs it.</exception>
    public Task<T> CloseAsync<T>(ReplicaName name, NodeDisk disk, Func<string, Task<T>> use) =>
        disk.ChangeAsync(async () =>
        {
            if (FindServed(name) is { } served)
            {
                await CloseAsync(name, served);
            }

            return await use(ImageOn(disk, name));
        });

    /// <summary>Reserves space for a replica to grow.</summary>
    /// <exception cref="CommandException">The free space is promised to other replicas.</exception>
    /// <exception cref="VolumeGrowthException">There is not enough space.</exception>
    public async Task MakeRoomAsync(PeerSpaceRequest request)
    {
        (LoopSeat seat, ServedReplica served, NodeDisk disk) = FindServed(request.Name) ??
            throw new CommandException(ExitCode.NotFound, $"{request.Name} is not on this node");
        if (!disk.IsReadable)
        {
            throw new VolumeGrowthException(
                VolumeGrowthError.TooFew, disk.Health.Problem ?? "its disk has failed");
        }

        await disk.ChangeAsync(() => Task.Run(() => _room.RequireFor(_metadata.State, disk, request)));
        Task made = await seat.Home.Loop.InvokeAsync(() => served.MakeRoom(request.SizeBytes));
        await made;
    }

    /// <summary>
    /// The disk of a replica: the one that it is served from or listed on, or else one that has its files, or
    /// else the first. May block for an orphan.
    /// </summary>
    public NodeDisk DiskOf(ReplicaName name) => FindServed(name)?.Disk ??
        OwnIn(_metadata.State.Volumes.Where(volume => volume.Id == name.Volume))
            .Where(own => own.Replica.Id == name.Replica)
            .Select(own => Disks.Find(own.Replica.Disk)).FirstOrDefault() ??
        Disks.All.FirstOrDefault(disk => HasFiles(disk, name)) ?? Disks.First;

    /// <summary>Path of a replica's image, on <see cref="DiskOf"/>.</summary>
    public string ImageOf(ReplicaName name) => ImageOn(DiskOf(name), name);

    private static void RenewMark(NodeDisk disk) => RunMark.Renew(
        disk.Folder, () => Array.ForEach(Directory.GetFiles(disk.Folder, "*.img"), ReplicaStore.MarkAsCopy));

    private static string ImageOn(NodeDisk disk, ReplicaName name) =>
        Path.Combine(disk.Folder, $"{VolumeOf(name)}-{name.Replica}.img");

    private static bool HasFiles(NodeDisk disk, ReplicaName name) => disk.IsReadable &&
        ImageOn(disk, name) is var image &&
        (File.Exists(image) || File.Exists(ReplicaFormat.MetadataPath(image)));

    private void Format(
        string image, PeerReplicaRequest request, ReplicaIdentity identity, SavedImage? original)
    {
        // Files left by an earlier attempt are not a complete replica.
        ReplicaFormat.Remove(image);
        _ = ReplicaFormat.Create(image, new ReplicaFormatOptions
        {
            Identity = identity,
            CloneOf = original,
            Content = request.IsFirst ? ImageContent.New : ImageContent.Replacement,
            SizeBytes = request.SizeBytes,
            LogicalBlockBytes = request.BlockBytes,
            Options = request.HasChecksums ? StoreOptions.Checksums : StoreOptions.None,
            IsForPreviousRelease = request.MayUpgrade != true && !_metadata.State.HasChecksumLevel,
        });
    }

    private static ReplicaIdentity IdentityOf(PeerReplicaRequest request, ClusterState state) => new(
        new ClusterId(HexIds.Parse(state.Cluster)), VolumeOf(request.Name),
        new ReplicaId(request.Name.Replica),
        new Incarnation(HexIds.Parse(request.Incarnation)));

    private static VolumeId VolumeOf(ReplicaName name) =>
        new(HexIds.Parse(name.Volume));

    private IEnumerable<(VolumeRecord Volume, ReplicaRecord Replica)> OwnIn(
        IEnumerable<VolumeRecord> volumes) =>
        from volume in volumes
        from replica in volume.Replicas
        where replica.Node == _directory.Identity!.Node
        select (volume, replica);

    private async Task MakeInTurnAsync(
        PeerReplicaRequest request, NodeDisk disk, string image, SavedImage? original)
    {
        ReplicaIdentity identity = IdentityOf(request, _metadata.State);
        Superblock? there = await Task.Run(() => ReplicaStore.TryReadSuperblock(image));

        // Metadata that was restored without a recovery may give out a number again. An interrupted format
        // leaves an image without data.
        if (image != ImageOn(disk, request.Name) ||
            (there is { } other ? other.Identity != identity : DiskSurvey.AllocatedBytesOf(image) > 0))
        {
            DurableFile.Replace(image + ForgottenMark, [], UnixFileMode.UserRead);
            throw new CommandException(ExitCode.Busy,
                $"node {_directory.Identity!.Name} has files of an earlier replica {request.Name.Replica}, " +
                "which stay",
                "repeat the command, and the new replica gets another number");
        }

        if (there is null)
        {
            lock (_lock)
            {
                if (_served.Count >= Limit)
                {
                    throw new CommandException(ExitCode.Failure, $"it {ReplicaLimit.RefusalAt(Limit)}");
                }
            }

            await Task.Run(() =>
            {
                _room.RequireFor(_metadata.State, disk, request);
                Format(image, request, identity, original);
            });
        }

        (LoopSeat seat, ServedReplica served, _) =
            FindServed(request.Name) ?? await ServeAsync(request.Name, disk);
        (bool isOpen, _) = await Polling.AskAsync(
            () => seat.Home.Loop.InvokeAsync(() => (served.IsOpen, served.LacksResource)),
            static now => !now.IsOpen && !now.LacksResource, s_openLimit, _time);
        if (!isOpen)
        {
            throw new CommandException(
                ExitCode.Failure, $"{image} was created but cannot be opened: {served.Problem}");
        }
    }

    // Returns whether all disks were done in time. A disk that hangs holds up no other.
    private async Task<bool> TryServeAsync(ClusterState state, TimeSpan limit)
    {
        bool isAnyLate = _serving.Values.Any(task => !task.IsCompleted);
        _serving = Disks.All.ToDictionary(disk => disk, disk =>
            _serving.GetValueOrDefault(disk) is { IsCompletedSuccessfully: false } late ? late
            : Task.Run(() => ServeAsync(state, disk)));
        try
        {
            await Task.WhenAll(_serving.Values).WaitAsync(limit, _time);
            return !isAnyLate;
        }
        catch (TimeoutException)
        {
            return false;
        }
    }

    // Serves the replicas that the metadata assigns to a disk and that exist there.
    private async Task ServeAsync(ClusterState state, NodeDisk disk)
    {
        try
        {
            foreach (ReplicaName moved in ServedOf(only: null)
                .Where(pair => pair.Value.HasMovedTo(disk)).Select(pair => pair.Key))
            {
                await FollowDiskAsync(moved, disk);
            }

            // They are opened in this order, and somebody waits for those of attached volumes.
            foreach ((VolumeRecord volume, ReplicaRecord replica) in OwnIn(state.Volumes)
                .Where(own => own.Replica.Disk == disk.Name).OrderBy(own => own.Volume.Attachment is null))
            {
                var name = new ReplicaName(volume.Id, replica.Id);
                if (IsLeftOut(name, disk))
                {
                    await disk.ChangeAsync(async () =>
                    {
                        if (IsLeftOut(name, disk))
                        {
                            await ServeAsync(name, disk);
                        }
                    });
                }
            }
        }
        catch (LoopFullException)
        {
            // The loop may have capacity after the next change.
        }
    }

    private async Task<Served> ServeAsync(ReplicaName name, NodeDisk disk)
    {
        if (_marked.TryAdd(disk, true))
        {
            await Task.Run(() => RenewMark(disk));
        }

        LoopSeat seat = _loops.AssignLoop(VolumeOf(name));
        ServedReplica replica = await seat.Home.Loop.InvokeAsync(
            () => seat.Home.Replicas.Add(ImageOn(disk, name), disk.Contention));
        lock (_lock)
        {
            return _served[name] = new Served(seat, replica, disk);
        }
    }

    // The replica stays the same object, because a writer on this node may hold it.
    private async Task FollowDiskAsync(ReplicaName name, NodeDisk disk)
    {
        if (FindServed(name) is not { } served)
        {
            return;
        }

        await served.Seat.Home.Loop.InvokeAsync(() => served.Replica.MoveTo(ImageOn(disk, name)));
        lock (_lock)
        {
            if (ReferenceEquals(_served.GetValueOrDefault(name), served))
            {
                _served[name] = served with { Disk = disk };
            }
        }
    }

    private async Task CloseAsync(ReplicaName name, Served served)
    {
        // The volume may be attached here, and its writer may not have seen the removal yet.
        if (await Polling.AskAsync(
            () => served.Seat.Home.Loop.InvokeAsync(() => served.Replica.IsOfHost),
            static isOfHost => isOfHost,
            s_leaveLimit, _time))
        {
            throw new CommandException(ExitCode.Busy,
                $"the writer on node {_directory.Identity!.Name} still uses replica {name.Replica}");
        }

        await served.Seat.Home.Replicas.RemoveAsync(served.Replica);
        lock (_lock)
        {
            _ = _served.Remove(name);
        }

        served.Seat.Dispose();
    }

    private async Task ServeNewAsync(CancellationToken ending)
    {
        while (true)
        {
            ClusterState state = _metadata.State;
            bool isAnyAway = Disks.All.Any(disk => !disk.IsReadable);
            isAnyAway |= !await TryServeAsync(state, s_checkPause);
            await Task.Delay(s_checkPause / 4, _time, ending);
            if (!isAnyAway)
            {
                await _metadata.ChangedAsync(state.Revision, ending);
            }

            ending.ThrowIfCancellationRequested();
        }
    }

    private async Task CheckDisksAsync(CancellationToken ending)
    {
        using var timer = new PeriodicTimer(s_checkPause, _time);
        ClusterState before = _metadata.State;
        while (await timer.WaitForNextTickAsync(ending))
        {
            ClusterState now = _metadata.State;
            NoteCorruptions(before);
            before = now;
            ILookup<NodeDisk, Activity> seen;
            lock (_lock)
            {
                seen = _served.Values.ToLookup(one => one.Disk, one => one.ActivitySinceLastCall());
            }

            var inUse = OwnIn(now.Volumes.Where(volume => volume.Attachment is not null))
                .Select(own => own.Replica.Disk).ToHashSet(StringComparer.Ordinal);
            foreach (NodeDisk disk in Disks.All)
            {
                bool isDoubted = seen[disk].Contains(Activity.Trouble);
                bool isSilent = inUse.Contains(disk.Name) && !seen[disk].Contains(Activity.Answers);
                Task check = Task.Run(() => disk.Check(isDoubted, isSilent: isSilent), ending);
                Background.Start($"check of disk {disk.Name}", check, ending);
            }
        }
    }

    // The disk may return without writes that its replicas had not synced, and not every filesystem shows
    // that it was mounted again.
    private void DistrustLivePages(string disk)
    {
        foreach ((VolumeRecord volume, ReplicaRecord replica) in
            OwnIn(_metadata.State.Volumes).Where(own => own.Replica.Disk == disk))
        {
            using LoopSeat seat = _loops.AssignLoop(new VolumeId(HexIds.Parse(volume.Id)));
            seat.Home.Replicas.DistrustLivePage(new Incarnation(HexIds.Parse(replica.Incarnation)));
        }
    }

    private bool IsLeftOut(ReplicaName name, NodeDisk disk) =>
        Find(name) is null && disk.IsReadable && File.Exists(ReplicaFormat.MetadataPath(ImageOn(disk, name)));

    private Dictionary<ReplicaName, Served> ServedOf(ReportScope? only)
    {
        lock (_lock)
        {
            return _served.Where(pair => only is null || pair.Key.Volume == only.Volume).ToDictionary();
        }
    }

    private Served? FindServed(ReplicaName name)
    {
        lock (_lock)
        {
            return _served.GetValueOrDefault(name);
        }
    }

    private sealed record Served(LoopSeat Seat, ServedReplica Replica, NodeDisk Disk)
    {
        private (bool WasBusy, long Ended, long Failed) _seen;

        public bool HasMovedTo(NodeDisk disk) => disk != Disk && disk.Name == Disk.Name && disk.IsReadable;

        public Activity ActivitySinceLastCall()
        {
            DiskMeter meter = Replica.Meter;
            (bool wasBusy, long ended, long failed) = _seen;
            _seen = (meter.InFlightCount > 0, meter.EndedCount, meter.FailedCount);
            bool hasAnswered = _seen.Ended != ended;
            if (_seen.Failed != failed || (wasBusy && !hasAnswered))
            {
                return Activity.Trouble;
            }

            return hasAnswered ? Activity.Answers : Activity.None;
        }
    }

    private enum Activity
    {
        None,
        Answers,

        /// <summary>A request has failed, or some wait and none was answered.</summary>
        Trouble,
    }
}
