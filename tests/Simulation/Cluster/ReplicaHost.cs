using Ublk.Replication.Changes;
using Ublk.Replication.Replica;
using Ublk.Replication.Store;
using Ublk.Tests.Simulation.Network;
using Ublk.Tests.Simulation.World;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <summary>
/// A replica on its host: the production machine over the disk, the memory and the network of the world. Its
/// files outlive its process.
/// </summary>
internal sealed partial class ReplicaHost : ISessionListener, ISessionHandler, IReplicaEffects
{
    private const ulong LocalReads = 1ul << 63;
    private const int MaxImageOperations = 48;

    private readonly ClusterWorld _world;
    private readonly SimulatedNode _node;
    private readonly SimulatedMetadata _metadata;
    private readonly SimulatedLivePage _live;
    private readonly MemoryMapping _scratch;
    private readonly ReplicaOptions _machineOptions;
    private readonly Dictionary<int, SessionEnd> _sessions = [];
    private readonly Superblock _superblock;
    private MetadataState _state;
    private int _lastSession;

    /// <summary>Formats a replica.</summary>
    public ReplicaHost(ClusterWorld world, SimulatedNode node, int place, ReplicaMember member)
    {
        _world = world;
        _node = node;
        Place = place;
        Member = member;
        Watch = new ReplicaWatch(world, place);
        world.Homes[member.Replica] = node.Index;
        _superblock = new Superblock
        {
            Identity = new ReplicaIdentity(
                new ClusterId(1), world.Volume, member.Replica, member.Incarnation),
            SizeBytes = world.Options.VolumeBytes,
            LogicalBlockBytes = world.Options.BlockBytes,
            RingRecords = world.Options.RingRecords,
        };
        var layout = new RingLayout(member.Incarnation, world.Options.RingRecords);
        Image = new SimulatedImage(
            node, world.Clock, world.Pools, world.Random.Fork(), world.Options.VolumeBytes)
        {
            AtomicBytes = world.Options.AtomicBytes > 0
                ? world.Options.AtomicBytes : world.Options.BlockBytes,
            Faults = world.Options.Image,
            Latency = place == world.Options.SlowReplica ? Slow(world.Options.Disk) : world.Options.Disk,
            SyncLatency = place == world.Options.SlowReplica ? Slow(world.Options.Sync) : world.Options.Sync,
            Ended = OnImageEnded,
        };
        _searches = new SimulationRandom(world.Options.Seed + (ulong)place);
        _stamp = new SimulatedStamp(node, Image, member.Incarnation);
        _metadata = new SimulatedMetadata(node, world.Clock, world.Pools, world.Random.Fork(), layout)
        {
            WriteErrorPermille = world.Options.MetadataErrorPermille,
            Ended = OnMetadataWritten,
        };
        _state = new MetadataState(world.Options.VolumeBytes);
        _live = new SimulatedLivePage(node, world.Pools, world.Random.Fork());
        _scratch = world.Pools.RentChecksums();
        _machineOptions = new ReplicaOptions
        {
            Volume = world.Volume,
            BlockBytes = world.Options.BlockBytes,
            MaxOperations = world.Options.WindowOperations,
            MaxImageOperations = MaxImageOperations,
            MaxCopies = world.MaxHotGrains < 4096 ? 2 : 64, // Some of them always have to wait.
            DrainLimitNs = 10 * LatencyModel.Second,
            Intents = world.Intents,
        };
        Checksums = new SimulatedImage(
            node, world.Clock, world.Pools, new SimulationRandom(~world.Options.Seed + (ulong)place),
            ChecksumFile.LengthOf(world.Options.VolumeBytes))
        {
            Faults = world.Options.Image with { ReadsRace = false, NoSpacePermille = 0 },
            Latency = world.Options.Disk,
            SyncLatency = world.Options.Sync,
            Ended = OnImageEnded,
        };
        _cache = new SimulatedChecksumMemory(node, world.Pools, world.Options.ChecksumPages);
        Format(layout);
    }

    /// <summary>Its host.</summary>
    public SimulatedNode Node => _node;

    /// <summary>Its place in the volume.</summary>
    public int Place { get; }

    /// <summary>Its identity.</summary>
    public ReplicaMember Member { get; }

    /// <summary>The image.</summary>
    public SimulatedImage Image { get; }

    /// <summary>Its ring.</summary>
    public SimulatedMetadata Ring => _metadata;

    /// <summary>The machine of the process that runs; null while none does.</summary>
    public ReplicaMachine? Machine { get; private set; }

    /// <summary>Checks the replica's invariants.</summary>
    public ReplicaWatch Watch { get; }

    /// <summary>Why the replica could not be opened; null when it could.</summary>
    public string? Damage { get; private set; }

    private long Now => _node.Clock.Now;

    /// <summary>The process has started and has the image for itself: the replica is opened.</summary>
    public void Open()
    {
        // The memory of the former process has gone with it.
        _answers.ForEach(buffer => _world.Memory.Return(buffer));
        _answers.Clear();
        var boot = new BootEntry(_node.BootId, 0) { Mounting = _mounting };
        LivePage<MappedLiveMemory> page = _live.Open();
        Incarnation incarnation = _superblock.Identity.Incarnation;
        int regions = MetadataState.RegionsOf(_superblock.SizeBytes);
        LivePageTrust trust = page.TrustOf(incarnation, boot, regions);
        ulong liveRecord = ReplicaStore.KnowsRecords(trust) ? page.LastRecord : 0;
        _metadata.SyncName();
        var found = MetadataRecovery.Run(_metadata, _metadata.Layout, _superblock.SizeBytes, liveRecord);
        Damage = found.State is null ? found.Text : null;
        if (found.State is not { } state)
        {
            return;
        }

        // It may have grown since its format.
        trust = page.TrustOf(incarnation, boot, state.Versions.Regions);
        (LiveProgress claim, bool mustBeVoided) = ReplicaStore.ClaimOf(state, trust, page.Progress());
        CheckReturn(mustBeVoided);
        var loaded = new OpenedReplica
        {
            Superblock = _superblock with { RingRecords = _metadata.Layout.Records },
            State = state,
            Position = found.Position,
            Trust = trust,
            Applied = claim.Applied,
            OutOfOrder = claim.OutOfOrder,
            MustBeVoided = mustBeVoided,
            HasFailed = claim.HasFailed,
            Findings = found.Findings,
            Changes = ChangesFile.Check(new MemoryStream(_savedChanges))?.Load(),
        };
        if (Admit(loaded, page) is not { } opened)
        {
            return;
        }

        _state = state;
        CheckChecksumFile(opened);
        IoBuffer scratch = _scratch.Slice(0, ReplicaMachine.ScratchBytes(_machineOptions));
        ReplicaOptions options = _machineOptions with
        {
            FormerGrantsAreVoid = state.Promise.Writer.Node.Value == (uint)_node.Index + 1 &&
                _world.IsDead(state.Promise.Writer),
        };
        Machine = new ReplicaMachine(options, opened, page, boot, scratch, _cache, this, Now);
        Watch.Opened(Machine);
        _world.Network.Listen(_node.Index, this);
        Tick();
    }

    /// <summary>
    /// Calls back as soon as no I/O of a killed process is in flight (<see cref="SimulatedImage"/>).
    /// </summary>
    /// <param name="free">The callback; may run at once.</param>
    public void WhenUnlocked(Action free) => Image.WhenUnlocked(() => Checksums.WhenUnlocked(free));

    /// <summary>Ends all faults of its disk.</summary>
    public void HasNoFaults()
    {
        Image.Faults = ImageFaults.None;
        Checksums.Faults = ImageFaults.None;
        _metadata.WriteErrorPermille = 0;
    }

    /// <summary>The process is gone.</summary>
    public void Close()
    {
        Machine = null;
        ForgetSessions();
        _hostReads.Clear();
    }

    /// <summary>The replica is closed in a process that goes on: reads of its writer still end.</summary>
    public void Remove()
    {
        ReplicaMachine? removed = Machine;
        Machine = null;
        ForgetSessions();
        removed?.Checksums.HostReads.FailWaiting();
    }

    public ISessionHandler OnSession(SessionEnd session)
    {
        _sessions.Add(++_lastSession, session);
        return this;
    }

    public void OnOpened(SessionEnd session)
    {
    }

    public void OnMessage(SessionEnd session, in MessageHead head, in IoBuffer payload)
    {
        int number = NumberOf(session);
        if (IsClosing && number != 0)
        {
            ((IReplicaEffects)this).Close(number, CloseReason.Shutdown, "the node is stopping");
        }

        if (Machine is null || number == 0 || IsClosing)
        {
            _world.Memory.Return(payload);
            return;
        }

        if (head.Kind == MessageKind.Release)
        {
            Watch.Released();
        }

        if (TakeRelayed(number, session, head, payload))
        {
            Machine.OnMessage(number, head, payload, Now);
        }
    }

    public void OnEnded(SessionEnd session)
    {
        int number = NumberOf(session);
        if (number != 0 && _sessions.Remove(number))
        {
            EndRelay(number);
            Machine?.OnSessionEnded(number, Now);
        }
    }

    void IReplicaEffects.WriteMetadata(long offsetBytes, in IoBuffer record) =>
        _metadata.Write(offsetBytes, record);

    void IReplicaEffects.WriteImage(ulong io, long offsetBytes, in IoBuffer bytes)
    {
        Watch.Changes(io, offsetBytes, bytes.LengthBytes);
        Image.Write(io, offsetBytes, bytes);
    }

    void IReplicaEffects.ZeroImage(ulong io, long offsetBytes, long lengthBytes, bool keepsSpace)
    {
        Watch.Changes(io, offsetBytes, lengthBytes);
        Image.Zero(io, offsetBytes, lengthBytes);
    }

    void IReplicaEffects.ReadImage(ulong io, long offsetBytes, in IoBuffer buffer) =>
        Image.Read(io, offsetBytes, buffer);

    void IReplicaEffects.SyncImage(ulong io)
    {
        Watch.Syncs();
        Image.Sync(io);
    }

    void IReplicaEffects.GrowImage(ulong io, long sizeBytes)
    {
        Checksums.Extend(ChecksumFile.LengthOf(sizeBytes));
        Image.Grow(io, sizeBytes);
    }

    void IReplicaEffects.MoveRing() => _metadata.Move(
        Machine!.State, _scratch.Slice(0, MetadataRecord.Bytes), _world.Options.OutageNs / 3,
        end => Machine?.OnRingMoved(_metadata.Layout, end, Now));

    void IReplicaEffects.ReleasePayload(in IoBuffer payload) => _world.Memory.Return(payload);

    private static LatencyModel Slow(LatencyModel usual) => usual with { UsualNs = 32 * usual.UsualNs };

    private void Format(RingLayout layout)
    {
        ChecksumsEntry? checksums = null;
        if (_world.Clock.Now >= _world.UpgradesAtNs)
        {
            checksums = new ChecksumsEntry(0, ChecksumsEntry.AllRegions);
            MakeChecksumFile(checksums.Value);
        }

        Image.LosesPower = () => ExcuseUnsynced(mayBeRead: false);
        (Image.MayLand, Image.IsExcused) = (MayRot, IsExcused);
        new ReplicaFormatter(_metadata, layout, _superblock.SizeBytes, _scratch).Run(
            new BootEntry(_node.BootId, 0), _world.Options.IsThin && Place >= _world.Options.Replicas,
            checksums);
    }

    private int NumberOf(SessionEnd session)
    {
        foreach ((int number, SessionEnd end) in _sessions)
        {
            if (end == session)
            {
                return number;
            }
        }

        return 0;
    }

    private void OnMetadataWritten(int result)
    {
        Machine?.OnMetadataWritten(result, Now);
        if (result >= 0 && Machine is not null)
        {
            Watch.Recorded();
        }
    }

    private void OnImageEnded(ulong io, int result)
    {
        if ((io & LocalReads) == 0)
        {
            // A failed write or sync loses this replica's unsynced data. So does a failed read that a write
            // needs.
            ReplicaIo kind = ReplicaContext.KindOf(io);
            if (result < 0 &&
                kind is not (ReplicaIo.Read or ReplicaIo.Overlay or ReplicaIo.Configuration or
                    ReplicaIo.Stale))
            {
                _world.Note($"replica {Place}: io {io:x} fails with {result}");
                _world.Lost(Place);
                ExcuseUnsynced(mayBeRead: true);
            }

            Watch.Ended(io, result);
            if (ReplicaContext.KindOf(io) == ReplicaIo.Configuration)
            {
                Machine?.OnImageGrown(result, _live.Open(), Now, _world.Options.Kind == HistoryKind.Growth);
            }
            else
            {
                Machine?.OnImageEnded(io, result, Now);
            }
        }
        else
        {
            OnHostReadEnded(io, result);
        }
    }

    private void Tick() => _node.After(_world.TickNs, () =>
    {
        Machine?.OnTick(Now);
        LookAtImage();
        UpgradeIfDue();
        Tick();
    });
}
