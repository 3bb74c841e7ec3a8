using Ublk.Replication.Meters;
using Ublk.Replication.Pacing;
using Ublk.Replication.Primary;
using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The driver of every replicated volume, and the block target that frontends use. It runs the writer in one
/// epoch after another until it is stopped. A subclass supplies only the replicas, epochs and configurations:
/// <see cref="ClusterVolumeTarget"/> from the cluster, <see cref="MirrorTarget"/> from local files.
/// Used on the loop's thread, except where noted.
/// </summary>
public abstract partial class VolumeTarget : IBlockTarget, IBlockExtents, IWriterHome, IPacedVolume
{
    // The write window is a quarter of the pool, and must hold the largest requests.
    private const long MinPoolBytes = 8 << 20;

    private readonly PayloadPool _pool;
    private readonly PendingScrub _scrub = new();
    private readonly ReplicaStage[] _stages;
    private readonly WritePacer _pacer;
    private readonly LoopTimer _pacerAlarm;
    private long _sizeBytes;

    private protected VolumeTarget(
        Loop loop, PayloadPool pool, ServedReplica? shared, BlockLimits limits, int places,
        Contention contention)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(pool.CapacityBytes, MinPoolBytes, nameof(pool));
        _pool = pool;
        _stages = new ReplicaStage[places];
        _timer = new LoopTimer(OnTimer);
        _pacer = new WritePacer(this, contention, limits.MaxRequests);
        _pacerAlarm = new LoopTimer(_pacer.Pump);
        Meter = new RequestMeter(loop, limits.MaxRequests);
        Loop = loop;
        Limits = limits;
        Links = new IReplicaLink[places];

        // A replica that also serves other nodes already has a turn and memory.
        Turn = shared?.Turn ?? new EventDispatcher();
        Memory = shared?.Memory ?? VolumeMemory.Of(loop, Turn);
        Memory.Host = pool;
        pool.Postpones = Turn.Postpones;
    }

    /// <summary>Called on the loop's thread when the stage or the damage of a replica changes.</summary>
    public Action? OnChanged { get; set; }

    /// <summary>Called on the loop's thread when corrupt blocks were repaired without a scrub.</summary>
    public Action<ScrubDifference>? OnRepaired { get; set; }

    /// <summary>Whether even blocks that were just verified are read through memory. Any thread.</summary>
    public bool VerifiesEveryRead { get; set; }

    /// <inheritdoc/>
    public BlockLimits Limits { get; }

    /// <summary>The size in force, in bytes. Any thread.</summary>
    public long SizeBytes
    {
        get => Volatile.Read(ref _sizeBytes);
        private protected set => Volatile.Write(ref _sizeBytes, value);
    }

    /// <summary>Counts the host's requests.</summary>
    public RequestMeter Meter { get; }

    /// <summary>The written bytes that one peer has passed on to another. Any thread.</summary>
    public long RelayedBytes => Writer.Relay.SavedBytes;

    /// <summary>The unanswered requests, as of the last tick. Any thread.</summary>
    public WaitCounts Waiting { get; private set; }

    /// <summary>Completes when the volume is first served. Submit no request before that.</summary>
    public Task Served => _served.Task;

    /// <summary>The stage of the writer.</summary>
    public PrimaryStage Stage => Writer.HasBegun ? Primary.Stage : PrimaryStage.Claiming;

    /// <summary>The epoch of the current attempt.</summary>
    public Epoch Epoch { get; private set; }

    /// <summary>The state machine of the current attempt.</summary>
    internal VolumePrimary Primary => Writer.Primary;

    private protected Loop Loop { get; }

    private protected EventDispatcher Turn { get; }

    private protected VolumeMemory Memory { get; }

    /// <summary>The link to each place; the subclass fills them in.</summary>
    private protected IReplicaLink[] Links { get; }

    private protected WriterDriver Writer { get; private set; } = null!;

    private protected VolumeMachine? Volume => Writer.HasBegun ? Primary.Volume : null;

    private protected long Now => Loop.NowNs;

    /// <summary>Whether enough replicas answer to renew the lease.</summary>
    private protected bool IsLeased => Volume?.Replicas.LeaseUntil > Now;

    /// <summary>The serving options that follow from the pool and the limits.</summary>
    private protected VolumeOptions Serving => WindowOf(_pool.CapacityBytes) with
    {
        MaxRequests = Limits.MaxRequests + BulkWindow.MaxPieces,
    };

    /// <inheritdoc/>
    public void Submit(in BlockRequest request, IBlockCompletion completion) =>
        _pacer.Submit(request with { Token = Meter.Begin(request, completion) }, Meter);

    /// <inheritdoc/>
    public long RefreshSize() => SizeBytes;

    /// <inheritdoc/>
    public bool IsCached(long offsetBytes, long lengthBytes) =>
        Writer.LocalImage is { IsCached: true } &&
        Volume?.MayShowLocalImage(offsetBytes, lengthBytes, Now) == true;

    /// <inheritdoc/>
    public BlockExtent ExtentAt(long offsetBytes) => Writer.ExtentAt(this, offsetBytes);

    /// <summary>
    /// Compares all replicas that are in sync while requests go on, and repairs blocks that differ from the
    /// majority. Any thread.
    /// </summary>
    /// <param name="onDifference">Called for each difference, on the loop's thread.</param>
    /// <returns>The report; marked as broken off if the volume stops being served.</returns>
    /// <exception cref="InvalidOperationException">A scrub runs, or the volume is not served.</exception>
    public async Task<ScrubReport> ScrubAsync(ScrubOptions options, Action<ScrubDifference> onDifference)
    {
        Task<ScrubReport> scrub = await Loop.InvokeAsync(() =>
        {
            if (!Writer.HasBegun)
            {
                throw new InvalidOperationException("the volume is not served now");
            }

            Turn.Begin();
            try
            {
                return _scrub.Begin(Primary, options, onDifference, Now);
            }
            finally
            {
                Turn.End();
            }
        }).ConfigureAwait(false);
        return await scrub.ConfigureAwait(false);
    }

    /// <summary>How often replicas have left the stream for a reason. Any thread.</summary>
    public long DeparturesFor(LeaveReason reason) => Writer.DeparturesFor(reason);

    /// <summary>The state of the writer and the replicas, for diagnosing a failure.</summary>
    public virtual string Describe() =>
        $"epoch {Epoch}, {Stage}, counting {Volume?.Replicas.Counting}, in stream " +
        $"{Volume?.Replicas.InStream}, window {Volume?.Window.Base} to {Volume?.Window.Next}, " +
        $"{Volume?.RequestCount} requests, C {Volume?.Replicas.Committed}, {Writer.PayloadCount} " +
        "payload blocks";

    long IPacedVolume.Now => Now;

    void IPacedVolume.Start(in BlockRequest request, IBlockCompletion completion) =>
        Writer.Submit(request, completion);

    void IPacedVolume.SetAlarm(long at) => Loop.ScheduleAt(_pacerAlarm, at);

    void IWriterHome.OnClosing(int place, CloseReason reason, string text)
    {
        ReplicaDriver? failed = reason == CloseReason.Failed ? LocalAt(place)?.Driver : null;
        SetProblem(place, failed?.WithCause(text) ?? text);
        if (LocalAt(place) is { } local)
        {
            local.MustReopen |= reason == CloseReason.Failed;
        }
    }

    void IWriterHome.OnSessionEnded(int place)
    {
        // A detach is no failure of the replica, and must not delay the next attach.
        if (!IsStopping)
        {
            LocalAt(place)?.Pause();
        }
    }

    void IWriterHome.OnCongested(long pauseNs) => _pacer.OnCongested(pauseNs, Now);

    void IWriterHome.OnConfigured()
    {
        SizeBytes = Primary.SizeBytes;
        CompleteChange();
    }

    void IWriterHome.OnDamaged(int place, string damage)
    {
        SetDamage(place, damage);
        OnChanged?.Invoke();
    }

    void IWriterHome.OnDifference(in ScrubDifference difference) => _scrub.OnDifference(difference);

    void IWriterHome.OnRepaired(in ScrubDifference difference) => OnRepaired?.Invoke(difference);

    void IWriterHome.OnScrubbed(ScrubReport report)
    {
        if (report is { IsBrokenOff: false, BlocksNotRepaired: 0, RegionsNotCompared: 0 })
        {
            for (int place = 0; place < Links.Length; place++)
            {
                SetDamage(place, null);
            }

            OnChanged?.Invoke();
        }

        _scrub.OnEnded(report);
    }

    /// <summary>The limits of a volume whose disks add none of their own.</summary>
    /// <param name="blockBytes">Its logical block in bytes.</param>
    /// <param name="announcesPages">
    /// Whether its physical block is 4 KiB. Writing less costs a read, but the geometry must not change.
    /// </param>
    /// <param name="maxRequests">Maximum requests in flight.</param>
    public static BlockLimits LimitsOf(int blockBytes, bool announcesPages, int maxRequests)
    {
        const int PageBytes = 4096;
        const long MaxRangeBytes = 1L << 30;
        int page = Math.Max(blockBytes, PageBytes);
        return new BlockLimits
        {
            LogicalBlockBytes = blockBytes,
            PhysicalBlockBytes = announcesPages ? page : blockBytes,
            OptimalIoBytes = page,
            MemoryAlignBytes = MessageLimits.SectorBytes,
            MaxRequests = maxRequests,
            HasVolatileCache = true,
            CanForceUnitAccess = true,
            DiscardGranularityBytes = page,
            MaxDiscardBytes = MaxRangeBytes,
            MaxWriteZeroesBytes = MaxRangeBytes,
            ReadsIntoRegistered = true,
        };
    }

    /// <summary>The replica of a place if it is in this process, otherwise null.</summary>
    private protected abstract LocalReplica? LocalAt(int place);

    /// <summary>Whether the replica of a place is reported as open.</summary>
    private protected abstract bool IsOpen(int place);

    /// <summary>Records why the writer ended its session with a replica.</summary>
    private protected abstract void SetProblem(int place, string problem);

    /// <summary>Records how a replica's data is damaged; null clears the record.</summary>
    private protected abstract void SetDamage(int place, string? damage);

    /// <summary>A new configuration is in force.</summary>
    private protected abstract void CompleteChange();

    private protected ReplicaStage StageOf(int place) =>
        IsOpen(place) ? Writer.StageOf(place) : ReplicaStage.Closed;

    private WaitCounts CountWaiting()
    {
        if (Stage != PrimaryStage.Serving)
        {
            return new WaitCounts(Recovery: Meter.InFlightCount);
        }

        if (!IsLeased)
        {
            return new WaitCounts(Quorum: Meter.InFlightCount);
        }

        return new WaitCounts(Meter.InFlightCount - _pacer.HeldCount, _pacer.HeldCount);
    }

    private void ReportChanges()
    {
        bool hasChanged = false;
        for (int place = 0; place < _stages.Length; place++)
        {
            ReplicaStage stage = StageOf(place);
            hasChanged |= stage != _stages[place];
            _stages[place] = stage;
        }

        if (hasChanged)
        {
            OnChanged?.Invoke();
        }
    }

    // Sizes the write window for a pool. A block may be up to twice as long as its payload, and 4 KiB for
    // 512 bytes. The window gets a quarter of the pool, and at most as many operations as another quarter
    // has pages, which leaves at least half for waiting writes. So the window fills before the pool does,
    // and a replica that alone stalls it leaves the stream.
    private static VolumeOptions WindowOf(long poolBytes)
    {
        const int MaxOperations = 4096;
        const int Quarter = 4;
        long pages = poolBytes / Quarter / PayloadPool.MinBlockBytes;
        int operations = 1 << System.Numerics.BitOperations.Log2((uint)Math.Min(pages, MaxOperations));
        return new VolumeOptions { WindowBytes = poolBytes / Quarter, WindowOperations = operations };
    }
}
