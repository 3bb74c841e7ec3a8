using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Runtime;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>
/// Creates, serves and closes a node's replicas according to the metadata. Files that the metadata does not
/// list are never touched, because the metadata may be wrong. Any thread.
/// </summary>
internal sealed class NodeReplicas
{
    /// <summary>Ends the name of an empty file beside an image whose number was given out again.</summary>
    public const string ForgottenMark = ".forgotten";

    private static readonly TimeSpan s_openLimit = TimeSpan.FromSeconds(20);

    private static readonly TimeSpan s_leaveLimit = TimeSpan.FromSeconds(5);

    private readonly NodeDirectory _directory;
    private readonly NodeId _node;
    private readonly NodeLoops _loops;
    private readonly TimeProvider _time;
    private readonly SpaceReservations _room;
    private readonly SerialQueue _changes = new();
    private readonly Lock _lock = new();
    private readonly Dictionary<ReplicaName, Served> _served = [];

    /// <summary>Starts with no replicas served.</summary>
    public NodeReplicas(NodeDirectory directory, NodeId node, NodeLoops loops, TimeProvider time)
    {
        _directory = directory;
        _node = node;
        _loops = loops;
        _time = time;
        _room = new SpaceReservations(
            directory, node.Value, name => FindServed(name) is null ? null : ImageOf(name), time);
    }

    /// <summary>Serves the replicas that the metadata assigns to this node and that exist on disk.</summary>
    public async Task ServeAsync(ClusterState state)
    {
        foreach (VolumeRecord volume in state.Volumes)
        {
            foreach (ReplicaRecord replica in volume.Replicas.Where(replica => replica.Node == _node.Value))
            {
                var name = new ReplicaName(volume.Id, replica.Id);
                if (IsLeftOut(name))
                {
                    await _changes.RunAsync(() => IsLeftOut(name) ? ServeAsync(name) : Task.CompletedTask);
                }
            }
        }
    }

    /// <summary>
    /// Serves newly listed replicas whenever the metadata changes. A node that was killed just after creating
    /// a replica does not yet know of it when it restarts.
    /// </summary>
    /// <param name="ending">Stops following.</param>
    public async Task FollowAsync(IClusterMetadata metadata, CancellationToken ending)
    {
        while (!ending.IsCancellationRequested)
        {
            ClusterState state = metadata.State;
            try
            {
                await ServeAsync(state);
            }
            catch (LoopFullException)
            {
                // The loop may have capacity after the next change.
            }

            _ = await metadata.ChangedAsync(state.Revision, ending);
        }
    }

    /// <summary>A replica that is served, on the loop of its volume; null for one that is not.</summary>
    public ServedReplica? Find(ReplicaName name) => FindServed(name)?.Replica;

    /// <summary>Creates a replica and serves it; a matching existing replica is kept.</summary>
    /// <param name="metadata">The cluster metadata, which already lists the replica.</param>
    /// <exception cref="CommandException">
    /// There is not enough free space, or a different replica is at that path; nothing was changed.
    /// </exception>
    public Task MakeAsync(PeerReplicaRequest request, IClusterMetadata metadata) =>
        _changes.RunAsync(() => MakeInTurnAsync(request, metadata));

    /// <summary>Stops serving a replica, and then lets nothing else use its files for a while.</summary>
    /// <param name="name">The replica; it need not exist.</param>
    /// <param name="use">Gets the path of its image.</param>
    /// <exception cref="CommandException">Its volume is attached here, and needs it.</exception>
    public Task<T> CloseAsync<T>(ReplicaName name, Func<string, Task<T>> use) => _changes.RunAsync(async () =>
    {
        if (FindServed(name) is var (seat, served))
        {
            // The volume may be attached here, and its writer may not have seen the removal yet.
            if (await Polling.AskAsync(
                () => seat.Home.Loop.InvokeAsync(() => served.IsOfHost), static isOfHost => isOfHost,
                s_leaveLimit, _time))
            {
                throw new CommandException(ExitCode.Busy,
                    $"the writer on node {_directory.Identity!.Name} still uses replica {name.Replica}");
            }

            await seat.Home.Replicas.RemoveAsync(served);
            lock (_lock)
            {
                _ = _served.Remove(name);
            }

            seat.Dispose();
        }

        return await use(ImageOf(name));
    });

    /// <summary>Reserves space for a replica to grow.</summary>
    /// <exception cref="CommandException">The free space is promised to other replicas.</exception>
    /// <exception cref="VolumeGrowthException">There is not enough space.</exception>
    public async Task MakeRoomAsync(PeerSpaceRequest request, IClusterMetadata metadata)
    {
        (LoopSeat seat, ServedReplica served) = FindServed(request.Name) ??
            throw new CommandException(ExitCode.NotFound, $"{request.Name} is not on this node");
        await _changes.RunAsync(() => Task.Run(() => _room.RequireFor(metadata.State, request)));
        Task made = await seat.Home.Loop.InvokeAsync(() => served.MakeRoom(request.SizeBytes));
        await made;
    }

    /// <summary>Free disk space, and how much is promised to replicas. Blocks.</summary>
    public NodeCapacity RoomIn(ClusterState state) => _room.Read(state);

    /// <summary>The counters of the replicas that are served.</summary>
    public IReadOnlyList<ReplicaCounters> CountersIn(ClusterState state) =>
    [
        .. state.Volumes.SelectMany(volume => volume.Replicas.Select(
            replica => Find(new ReplicaName(volume.Id, replica.Id)) is { } served
                ? MeterReadings.Of(volume.Name, replica.Id, served.Meter) : null)).OfType<ReplicaCounters>(),
    ];

    /// <summary>The status of all replicas that are served or should be.</summary>
    public async Task<IReadOnlyList<ReplicaStatus>> ReportAsync(ClusterState state)
    {
        KeyValuePair<ReplicaName, Served>[] served;
        lock (_lock)
        {
            served = [.. _served];
        }

        ReplicaStatus[][] answers = await Task.WhenAll(served.GroupBy(pair => pair.Value.Seat.Home).Select(
            group => group.Key.Loop.InvokeAsync(
                () => group.Select(pair => ReportOf(pair.Key, pair.Value.Replica)).ToArray())));
        List<ReplicaStatus> reports = [.. answers.SelectMany(each => each).Select(
            one => one with { AllocatedBytes = SpaceReservations.AllocatedBytesOf(one.Image) })];
        foreach (ReplicaName name in ExpectedIn(state))
        {
            if (Array.TrueForAll(served, pair => pair.Key != name))
            {
                bool isThere = IsLeftOut(name);
                reports.Add(new ReplicaStatus
                {
                    Name = name, Image = ImageOf(name), IsOpen = false,
                    Problem = isThere ? "it is about to be opened" : $"{ImageOf(name)} is missing",
                    Fault = isThere ? ReplicaFault.None : ReplicaFault.FileMissing,
                });
            }
        }

        return reports;
    }

    /// <summary>Images that the metadata does not list.</summary>
    public IReadOnlyList<string> OrphansOf(ClusterState state)
    {
        var known = ExpectedIn(state).Select(ImageOf).ToHashSet(StringComparer.Ordinal);
        return [.. Directory.EnumerateFiles(_directory.ReplicasPath, "*.img")
            .Where(path => !known.Contains(path)).Order(StringComparer.Ordinal)];
    }

    /// <summary>The status of a replica. On its loop.</summary>
    public static ReplicaStatus ReportOf(ReplicaName name, ServedReplica served)
    {
        string? other = served.Identity is { } found &&
            (found.Volume != VolumeOf(name) || found.Replica.Value != name.Replica)
            ? $"it is replica {found.Replica} of volume {found.Volume}" : null;
        bool isOpen = served.IsOpen && other is null;
        return new ReplicaStatus
        {
            Name = name,
            Image = served.Image,
            IsOpen = isOpen,
            Problem = isOpen ? null : other ?? served.Problem ?? "it is being opened",
            Fault = other is null ? served.Fault : ReplicaFault.WrongReplica,
            Damage = served.Damage,
            MissingRegions = served.MissingRegions,
            IsVoided = served.IsVoided,
            Configuration = served.Configuration,
            Epoch = served.Position?.Epoch,
            Applied = served.Position?.Sequence,
        };
    }

    private static void Format(string image, PeerReplicaRequest request, ReplicaIdentity identity)
    {
        // Files left by an earlier attempt are not a complete replica.
        ReplicaFormat.Remove(image);
        _ = ReplicaFormat.Create(image, new ReplicaFormatOptions
        {
            Identity = identity,
            Content = request.IsFirst ? ImageContent.New : ImageContent.Replacement,
            SizeBytes = request.SizeBytes,
            LogicalBlockBytes = request.BlockBytes,
            Options = request.HasChecksums ? StoreOptions.Checksums : StoreOptions.None,
        });
    }

    private static ReplicaIdentity IdentityOf(PeerReplicaRequest request, ClusterState state) => new(
        new ClusterId(HexIds.Parse(state.Cluster)), VolumeOf(request.Name),
        new ReplicaId(request.Name.Replica),
        new Incarnation(HexIds.Parse(request.Incarnation)));

    private static VolumeId VolumeOf(ReplicaName name) =>
        new(HexIds.Parse(name.Volume));

    /// <summary>Path of a replica's image.</summary>
    public string ImageOf(ReplicaName name) =>
        _directory.ImagePath(VolumeOf(name), new ReplicaId(name.Replica));

    private IEnumerable<ReplicaName> ExpectedIn(ClusterState state) => state.Volumes
        .Where(volume => volume.Standing != VolumeStanding.Creating)
        .SelectMany(volume => volume.Replicas.Where(replica => replica.Node == _node.Value)
            .Select(replica => new ReplicaName(volume.Id, replica.Id)));

    private async Task MakeInTurnAsync(PeerReplicaRequest request, IClusterMetadata metadata)
    {
        string image = ImageOf(request.Name);
        ReplicaIdentity identity = IdentityOf(request, metadata.State);
        Superblock? there = await Task.Run(() => ReplicaStore.TryReadSuperblock(image));

        // Recovered metadata may give out a number again. An interrupted format leaves an image without data.
        if (there is { } other ? other.Identity != identity
            : File.Exists(image) && SpaceReservations.AllocatedBytesOf(image) > 0)
        {
            DurableFile.Replace(image + ForgottenMark, [], UnixFileMode.UserRead);
            throw new CommandException(ExitCode.Busy,
                $"node {_directory.Identity!.Name} has files of an earlier replica {request.Name.Replica}, " +
                "which stay; repeat the command, and the new replica gets another number");
        }

        if (there is null)
        {
            await Task.Run(() =>
            {
                _room.RequireFor(metadata.State, request);
                Format(image, request, identity);
            });
        }

        (LoopSeat seat, ServedReplica served) = FindServed(request.Name) ?? await ServeAsync(request.Name);
        bool isOpen = await Polling.AskAsync(
            () => seat.Home.Loop.InvokeAsync(() => served.IsOpen), static isOpen => !isOpen, s_openLimit,
            _time);
        if (!isOpen)
        {
            throw new CommandException(
                ExitCode.Failure, $"{image} was created but cannot be opened: {served.Problem}");
        }
    }

    private async Task<Served> ServeAsync(ReplicaName name)
    {
        LoopSeat seat = _loops.AssignLoop(VolumeOf(name));
        var served = new Served(seat, await seat.Home.Loop.InvokeAsync(
            () => seat.Home.Replicas.Add(ImageOf(name))));
        lock (_lock)
        {
            _served[name] = served;
        }

        return served;
    }

    private bool IsLeftOut(ReplicaName name) =>
        Find(name) is null && File.Exists(ReplicaFormat.MetadataPath(ImageOf(name)));

    private Served? FindServed(ReplicaName name)
    {
        lock (_lock)
        {
            return _served.GetValueOrDefault(name);
        }
    }

    private sealed record Served(LoopSeat Seat, ServedReplica Replica);
}
