using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Metadata.Nvme;
using Ublk.Frontend.Targets;
using Ublk.Replication.Primary;
using Ublk.Replication.Runtime;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;

namespace Ublk.Node.Volumes;

/// <summary>
/// A volume's writer on this node. The loop, the memory and the switch that the frontends serve last as long
/// as the attachment; a shared volume has a new writer for each turn.
/// </summary>
internal sealed class LocalWriter(VolumeServices host, AttachmentState attachment)
{
    private const long QuietNs = 60_000_000_000;

    // A detach may come while a turn begins or ends.
    private readonly SerialQueue _writers = new();

    private LoopSeat? _seat;
    private PayloadPool? _pool;
    private ClusterVolumeTarget? _volume;
    private (ClusterVolumeTarget Writer, Epoch Epoch)? _opened;
    private IoLimits _limits;
    private ReplicaRecord? _local;
    private long _quietUntilNs;
    private bool _hadReplica;
    private volatile bool _isReleased;

    /// <summary>The writer of this turn; null between turns.</summary>
    public ClusterVolumeTarget? Target => _volume;

    /// <summary>Leads to the writer of each turn.</summary>
    public SwitchedTarget? Switch { get; private set; }

    /// <summary>What the frontends serve: the switch, behind the volume's limits.</summary>
    public LimitedTarget? Limiter { get; private set; }

    public PayloadPool? Pool => _pool;

    public bool IsReleased => _isReleased;

    /// <summary>The replicas that the writer knows.</summary>
    public IReadOnlyList<ReplicaRecord> Replicas { get; private set; } = [];

    /// <summary>Why the volume was lost (cleanup may still be running); null if it was not.</summary>
    public string? Loss => attachment.Loss ?? (_volume is { HasLostWrites: true } ? LostWrites : null);

    /// <summary>The setting that its last writer began with, and keeps; null before the first.</summary>
    public Acknowledgement? Acknowledges { get; private set; }

    /// <inheritdoc cref="Acknowledges"/>
    public QuorumLossPolicy? OnQuorumLoss { get; private set; }

    public long TurnBeganAt { get; private set; }

    /// <summary>The epoch in which its last turn has ended; 0 before the first.</summary>
    public ulong LastTurnEpoch { get; set; }

    // The volume's loop; valid only while the volume is open.
    public Loop Loop => _seat!.Home.Loop;

    public string LostWrites =>
        $"volume {attachment.Name} may have lost writes that were acknowledged but not " +
        "flushed, because too many of its replicas lost power or failed";

    public string Superseded => $"the replicas of volume {attachment.Name} follow another writer";

    private static int MaxRequests => VolumeFrontends.MaxRequests + WriterDrain.Requests;

    public Task SeatAsync() => _writers.RunAsync(async () =>
    {
        if (Switch is null && !_isReleased)
        {
            VolumeRecord volume = RecordIn(host.Metadata.State);
            bool isWriteThrough = volume.Acknowledges == Acknowledgement.Durable ||
                host.Run.IsWriteThrough(attachment.Name) || volume.NvmeExport() is { IsWriteThrough: true };
            _seat = host.Loops.AssignLoop(VolumePlaces.IdOf(volume));

            // This kernel may write to a device because it has no memory left.
            _pool = await Loop.InvokeAsync(
                () => PayloadPool.ForWrites(host.WindowBytes, Loop, isLazy: !attachment.IsDevice));
            BlockLimits limits =
                VolumeTarget.LimitsOf(volume.BlockBytes, volume.WasCreatedWithChecksums, MaxRequests);
            Switch = new SwitchedTarget(
                limits with { IsReadOnly = attachment.IsReadOnly, HasVolatileCache = !isWriteThrough },
                volume.Configuration.SizeBytes);
            Limiter = new LimitedTarget(Switch, Loop);
            await FollowSettingsAsync(volume);
        }
    });

    /// <inheritdoc cref="ClusterVolumeTarget.LeaseLeft"/>
    public Task<TimeSpan> LeaseLeftAsync() =>
        _volume is { } writer ? Loop.InvokeAsync(() => writer.LeaseLeft) : Task.FromResult(TimeSpan.Zero);

    public async Task FollowSettingsAsync(VolumeRecord volume)
    {
        _volume?.VerifiesEveryRead = volume.VerifiesEveryRead;
        IoLimits limits = volume.Policies.Limits;
        if (limits != _limits && Limiter is { } limiter && !_isReleased)
        {
            _limits = limits;
            await Loop.InvokeAsync(() =>
                limiter.Set(limits.Iops, limits.BytesPerSecond, TimeSpan.FromSeconds(limits.BurstSeconds)));
        }
    }

    // Starts a writer, which claims the volume from its replicas.
    public async Task BeginAsync()
    {
        await SeatAsync();
        await _writers.RunAsync(async () =>
        {
            if (_isReleased)
            {
                throw new CommandException(ExitCode.Busy, $"volume {attachment.Name} is being detached");
            }

            ClusterState state = host.Metadata.State;
            VolumeRecord volume = RecordIn(state);
            _local = VolumePlaces.LocalOf(volume, host);
            _hadReplica |= volume.Replicas.Any(replica => replica.Node == host.Node.Value);
            ClusterVolumeOptions options = OptionsOf(
                volume, VolumePlaces.Of(volume, _local, state, host, _seat!.Home));
            Replicas = volume.Replicas;
            Acknowledges = options.AcknowledgesDurable ? Acknowledgement.Durable : Acknowledgement.Applied;
            OnQuorumLoss = volume.OnQuorumLoss;
            _volume = await Loop.InvokeAsync(() =>
            {
                var writer = ClusterVolumeTarget.Create(options, Loop, _pool!, host.Time);
                (writer.VerifiesEveryRead, writer.OnRepaired) = (volume.VerifiesEveryRead, TellOfRepair);
                return writer;
            });
        });
    }

    /// <summary>Why users from before a restart must not go on; null if they may.</summary>
    public async Task<string?> WhyOutdatedAsync(ClusterVolumeTarget volume)
    {
        ServedLife? before = host.Run.ServerOf(attachment.Name);
        if (await IsOutdatedAsync(volume))
        {
            return $"volume {attachment.Name} was written to elsewhere since it was served " +
                $"here{(before is null ? "" : $" in epoch {before.Epoch}")}";
        }

        return volume.HasLostFormerWrites ? LostWrites : null;
    }

    // Whether this node's clients may remember data that another writer has changed (rule 7). The partner of
    // a sharing is no other writer: the same client uses both nodes.
    public Task<bool> IsOutdatedAsync(ClusterVolumeTarget writer)
    {
        ulong shared =
            host.Metadata.State.Volume(attachment.Name)?.AttachmentOn(host.Node.Value)?.SharedUpTo ?? 0;
        ulong known =
            Math.Max(Math.Max(host.Run.ServerOf(attachment.Name)?.Epoch ?? 0, LastTurnEpoch), shared);
        if (known == 0)
        {
            return Task.FromResult(true);
        }

        return Loop.InvokeAsync(() => writer.WasWrittenSince(new Epoch(known)));
    }

    public async Task OpenAsync(ClusterVolumeTarget writer)
    {
        KeepServer(writer, writer.Epoch);
        host.Run.ForgetStandby(attachment.Name);
        await Loop.InvokeAsync(() => Switch!.Open(writer));
        (attachment.Stage, TurnBeganAt) = (TurnStage.Serving, host.Time.GetTimestamp());
    }

    /// <summary>
    /// Records a later epoch of the open writer, as after an exclusion. The next daemon would otherwise take
    /// its writes for those of another node, and fail the device.
    /// </summary>
    public async Task KeepEpochAsync()
    {
        if (_opened is var (writer, kept) && writer == _volume && writer.Epoch != kept &&
            await Loop.InvokeAsync(() => writer.Stage == PrimaryStage.Serving ? writer.Epoch : kept)
                is var epoch && epoch != kept && writer == _volume)
        {
            KeepServer(writer, epoch);
        }
    }

    public async Task ReplacePlacesAsync(
        ClusterVolumeTarget attached, VolumeRecord volume, ClusterState state)
    {
        foreach (ReplicaRecord gone in Replicas.Where(one => volume.Replicas.All(now => now.Id != one.Id)))
        {
            await attached.RemoveAsync(gone.Place);
            Replicas = [.. Replicas.Where(one => one.Id != gone.Id)];
        }

        foreach (ReplicaRecord fresh in volume.Replicas.Where(one => Replicas.All(was => was.Id != one.Id)))
        {
            VolumePlace place = VolumePlaces.ByAddress(volume, fresh, state, host, _seat!.Home);
            if (place.Peer is not null)
            {
                await attached.AddAsync(fresh.Place, place);
                Replicas = [.. Replicas, fresh];
            }
        }
    }

    /// <summary>
    /// Whether a new writer should take over, because a replica has come to this node since this one began,
    /// which it reaches only by address. It says so once for each such replica, when all are in sync.
    /// </summary>
    public async Task<bool> ShouldRestartAsync(ClusterVolumeTarget writer, VolumeRecord volume)
    {
        if (!(_hadReplica || volume.Policies.Local == LocalPolicy.Follow) ||
            volume is not { IsChanging: false, Sharing: null, Attachment.IsTemporary: false } ||
            !volume.Replicas.SequenceEqual(Replicas) ||
            !volume.Replicas.All(one => volume.IsWanted(one.Id)) ||
            VolumePlaces.LocalOf(volume, host) is not { } local || local == _local ||
            !await Loop.InvokeAsync(
                () => !writer.WaitsForLocal && writer.Status().All(one => one.Stage == ReplicaStage.InSync)))
        {
            return false;
        }

        _local = local;
        return true;
    }

    public string Describe(ScrubDifference difference)
    {
        IEnumerable<uint> wrong = Replicas.Where(one => difference.Replicas.Has(one.Place))
            .Select(one => one.Id);
        return $"{difference.LengthBytes} bytes at {difference.OffsetBytes} of volume {attachment.Name} " +
            $"differed on replicas {string.Join(", ", wrong)}: {difference.DescribeOutcome()}";
    }

    public async Task<string> ProblemAsync()
    {
        IReadOnlyList<VolumePlaceStatus> places = await Loop.InvokeAsync(_volume!.Status);
        return _volume.Problem ?? string.Join("; ", places.Where(place => place.Problem is not null)
            .Select(place => $"{place.Address ?? "here"}: {place.Problem}"));
    }

    public Task StopWriterAsync(bool isLeft = false) => _writers.RunAsync(async () =>
    {
        if (Interlocked.Exchange(ref _volume, null) is { } writer)
        {
            await writer.StopAsync(isLeft);
        }
    });

    public async Task ReleaseAsync(Task frontends, bool isLeft = false)
    {
        _isReleased = true;
        await StopWriterAsync(isLeft);
        if (Switch is not null)
        {
            await Loop.InvokeAsync(Switch.Dispose);
        }

        if (Limiter is not null)
        {
            await Loop.InvokeAsync(Limiter.Dispose);
        }

        await frontends;

        // Before Linux 6.16, a device that is left still gets requests, and so needs memory, until the exit.
        if (!isLeft && Interlocked.Exchange(ref _pool, null) is { } pool)
        {
            await Loop.InvokeAsync(pool.Dispose);
        }

        _seat?.Dispose();
    }

    // On the loop. A disk may have corrupted many blocks at once.
    private void TellOfRepair(ScrubDifference difference)
    {
        if (Loop.NowNs >= _quietUntilNs && !DrillVolume.Is(host.Metadata.State.Volume(attachment.Name)))
        {
            _quietUntilNs = Loop.NowNs + QuietNs;
            attachment.Tell(EventKinds.BlockRepaired, Describe(difference));
        }
    }

    private void KeepServer(ClusterVolumeTarget writer, Epoch epoch)
    {
        _opened = (writer, epoch);
        host.Run.KeepServer(attachment.Name, new ServedLife(host.Nonce, epoch.Value));
    }

    private VolumeRecord RecordIn(ClusterState state) =>
        state.Volume(attachment.Name) is { } volume && volume.Id == attachment.Id
        ? volume
        : throw new CommandException(ExitCode.NotFound, $"volume {attachment.Name} was deleted meanwhile");

    private bool HasNvmeHostWritten() =>
        host.Metadata.State.Volume(attachment.Name) is { } volume &&
        NvmeRules.MayHaveUnflushed(volume, host.Nonce);

    private ClusterVolumeOptions OptionsOf(VolumeRecord volume, IReadOnlyList<VolumePlace> places) => new()
    {
        Volume = VolumePlaces.IdOf(volume),
        Writer = new Writer(host.Node, host.Nonce),
        Former = attachment.Former,
        HasRemoteHostWritten = attachment.HasNvmeHost ? HasNvmeHostWritten : null,
        AcknowledgesDurable =
            volume.Acknowledges == Acknowledgement.Durable || !Switch!.Limits.HasVolatileCache,
        OnQuorumLoss = volume.OnQuorumLoss == QuorumLossPolicy.Error ? QuorumLoss.Error : QuorumLoss.Suspend,
        Configuration = VolumeGroups.ConfigurationOf(volume),
        Places = places,
        SizeBytes = volume.Configuration.SizeBytes,
        BlockBytes = volume.BlockBytes,
        AnnouncesPages = volume.WasCreatedWithChecksums,
        NextEpoch = attachment.NextEpochAsync,
        Log = attachment,
        DegradeTimes = attachment.Reason is null ? new DegradeTimes() : DegradeTimes.AfterFailover,
        MaxRequests = MaxRequests,
        Contention = places.FirstOrDefault(place => place.Local is not null)?.Local!.Contention ??
            _seat!.Home.Replicas.Contention,
        BatchDelay = host.BatchDelay,
        Backlog = host.Backlog,
    };
}
