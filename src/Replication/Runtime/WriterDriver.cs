using Ublk.Replication.Primary;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The writer of a volume on a loop, one attempt after the other: carries out what
/// <see cref="VolumePrimary"/> decides, over one link to each replica. Used on the loop's thread.
/// </summary>
internal sealed class WriterDriver : IPrimaryEffects, ITurnParty, IHostReader
{
    private readonly Loop _loop;
    private readonly EventDispatcher _turn;
    private readonly VolumeMemory _memory;
    private readonly IReplicaLink[] _links;
    private readonly LocalReplica? _local;
    private readonly IWriterHome _home;
    private readonly PayloadHolder _payloads;
    private readonly List<(BlockRequest Request, IBlockCompletion Completion)> _left = [];
    private readonly LoopTimer _alarm;
    private readonly PeersFirst _peersFirst;
    private readonly MessageBacklogs _backlogs;
    private readonly RelayLinks _relayLinks;
    private readonly long[] _departures = new long[Enum.GetValues<LeaveReason>().Length];
    private VolumePrimary? _primary;
    private Epoch _served;
    private HistoryPoint? _unflushed;
    private HistoryPoint _mustKeep;
    private bool _keepsWrites = true;
    private bool _hasStageChanged;
    private bool _isFreed;
    private bool _isLocalGone;
    private bool _isResting;

    /// <summary>Creates the driver; it sends nothing before <see cref="Begin"/>.</summary>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="local">The replica that the host reads; null without one.</param>
    public WriterDriver(
        Loop loop, EventDispatcher turn, VolumeMemory memory, IReplicaLink[] links, LocalReplica? local,
        IWriterHome home)
    {
        _loop = loop;
        _turn = turn;
        _memory = memory;
        _links = links;
        _local = local;
        _home = home;
        _payloads = new PayloadHolder(memory);
        _backlogs = new MessageBacklogs(this, memory.Return);
        _relayLinks = new RelayLinks(links, memory);
        Relay = new WriteRelay(_relayLinks);
        _alarm = new LoopTimer(OnAlarm);
        _peersFirst = new PeersFirst(loop, turn, links);
        if (local is not null)
        {
            local.Reader = this;
        }
    }

    public WriteRelay Relay { get; }

    /// <summary>What the window grows from; null if it never does.</summary>
    public BacklogBudget? Budget { get; init; }

    /// <inheritdoc cref="ClusterVolumeOptions.HasRemoteHostWritten"/>
    public Func<bool>? HasRemoteHostWritten { get; set; }

    /// <summary>The state machine of the current attempt.</summary>
    public VolumePrimary Primary => _primary!;

    /// <summary>Whether an attempt was begun.</summary>
    public bool HasBegun => _primary is not null;

    /// <summary>Whether its first recovery may have lost writes that a former process acknowledged.</summary>
    public bool HasLostFormerWrites { get; private set; }

    /// <summary>Whether it has ended because writes that it acknowledged may be lost.</summary>
    public bool HasLostWrites { get; private set; }

    /// <summary>The stage of a reachable replica.</summary>
    public ReplicaStage StageOf(int place)
    {
        VolumeMachine? volume = _primary?.Volume;
        if (volume is null || !volume.Replicas.InStream.Has(place) || volume.LacksRoom(place))
        {
            return ReplicaStage.Behind;
        }

        return volume.Replicas.Counting.Has(place) ? ReplicaStage.InSync : ReplicaStage.Resyncing;
    }

    /// <summary>Blocks of payload held.</summary>
    public int PayloadCount => _payloads.Count;

    /// <summary>The image of the local replica; null while the volume has none open.</summary>
    public BlockImage? LocalImage => LocalDriver?.Image;

    private ReplicaDriver? LocalDriver => !_isLocalGone && _local is { IsOpen: true } ? _local.Driver : null;

    private long Now => _loop.NowNs;

    /// <summary>
    /// Begins an attempt. Returns the previous attempt's buffers, and resubmits its unanswered requests once
    /// this one is serving.
    /// </summary>
    /// <param name="options">The attempt: an epoch of its own.</param>
    public void Begin(PrimaryOptions options)
    {
        if (_primary?.Epoch == _served)
        {
            (_unflushed, _keepsWrites) = (_primary.Unflushed, true);
        }
        else if (_primary is not null)
        {
            // An attempt that fails may have made the replicas agree, so that the next one sees no loss.
            _keepsWrites &= _primary.Kept.Includes(_unflushed);
        }

        if (HasRemoteHostWritten is { } hasWritten)
        {
            _mustKeep = _unflushed ?? (hasWritten() ? KeptWrites.All.Through : default);
        }

        TakeLeft();
        ReturnMemory();
        _primary = new VolumePrimary(options with { MustKeep = _mustKeep }, this);
    }

    /// <summary>Fails the requests that wait for the next attempt, except reads.</summary>
    public void FailLeftChanges()
    {
        TakeLeft();
        List<(BlockRequest Request, IBlockCompletion Completion)> changes =
            _left.FindAll(left => left.Request.Operation != BlockOperation.Read);
        _ = _left.RemoveAll(left => left.Request.Operation != BlockOperation.Read);
        changes.ForEach(left => left.Completion.OnBlockCompleted(left.Request.Token, BlockStatus.IoError));
    }

    /// <inheritdoc cref="VolumeTarget.DeparturesFor"/>
    public long DeparturesFor(LeaveReason reason) => Volatile.Read(ref _departures[(int)reason]);

    /// <summary>Handles a timer tick, once an attempt was begun.</summary>
    public void OnTick()
    {
        _isResting = false;
        Primary.OnTick(Now);
        _backlogs.Trim(Now);
    }

    /// <summary>Whether it needs no tick before a later time, or before it calls its home.</summary>
    public bool TryRest(out long until)
    {
        long now = Now;
        until = HasBegun && !Relay.IsOn ? Primary.NextTickAt(now) : now;
        return _isResting = until > now;
    }

    /// <inheritdoc/>
    public long Borrow(long bytes) => Budget?.Lend(_memory.Host!, bytes) ?? 0;

    private void ReturnMemory()
    {
        _backlogs.DropAll();
        _payloads.ReturnAll();
        _ = Borrow(0);
    }

    private void TakeLeft() =>
        _primary?.Volume?.TakeLeft((request, completion) => _left.Add((request, completion)));

    /// <summary>Stops reading from the local replica, which has left the volume.</summary>
    public void LeaveLocal() => _isLocalGone = true;

    /// <summary>Opens a session to a place that can have one.</summary>
    public void Connect(int place)
    {
        _links[place].Open();
        Primary.OnSession(place, Now);
    }

    /// <summary>Ends all sessions: the next attempt begins with new ones.</summary>
    public void CloseAll(CloseReason reason, string text)
    {
        Relay.End(Now);
        foreach (IReplicaLink link in _links)
        {
            link.Close(reason, text);
        }
    }

    /// <summary>
    /// Submits a host request. The writer holds its own share of a write's payload until every replica in the
    /// stream has it.
    /// </summary>
    /// <param name="request">In range and aligned. It waits while the volume is not served.</param>
    /// <param name="completion">Called when the request completes.</param>
    public void Submit(in BlockRequest request, IBlockCompletion completion)
    {
        if (_isFreed)
        {
            completion.OnBlockCompleted(request.Token, BlockStatus.Gone);
            return;
        }

        if (_primary?.Volume is null || Primary.Stage == PrimaryStage.Failed)
        {
            _left.Add((request, completion));
            return;
        }

        if ((request.Flags & BlockRequestFlags.OnlyFast) != BlockRequestFlags.None)
        {
            SubmitIfFast(request, completion);
            return;
        }

        _turn.Begin();
        if (request.Operation == BlockOperation.Write)
        {
            _memory.Share(request.Buffer);
            _payloads.Hold(request.Buffer);
        }

        _peersFirst.Before(request);
        Primary.Submit(request, completion, Now);
        _turn.End();
    }

    private void SubmitIfFast(in BlockRequest request, IBlockCompletion completion)
    {
        bool keepsSpace = request.Flags.HasFlag(BlockRequestFlags.NoUnmap);
        if (keepsSpace || !Array.TrueForAll(_links, static link => link.CanPunch))
        {
            completion.OnBlockCompleted(request.Token, BlockStatus.NotSupported);
            return;
        }

        Submit(request with { Flags = request.Flags & ~BlockRequestFlags.OnlyFast }, completion);
    }

    /// <summary>The local replica's extent at an offset; reports data if reads would go elsewhere.</summary>
    /// <param name="offsetBytes">Below its size, a multiple of its block.</param>
    public BlockExtent ExtentAt(IBlockTarget target, long offsetBytes)
    {
        // Limits how much of a hole is reported as data because of one write in flight.
        const long MaxHoleBytes = 256 << 20;

        // The search needs a lock of the file, which a write to a hung disk may hold.
        if (LocalDriver is not { IsLate: false, Image: var image } || Primary.Volume is not { } volume)
        {
            return new BlockExtent(target.SizeBytes - offsetBytes, IsHole: false);
        }

        var found = BlockExtent.In(image, target, offsetBytes);
        long hole = Math.Min(found.LengthBytes, MaxHoleBytes);
        return !found.IsHole ? found : new BlockExtent(
            hole, LocalDriver!.Files.Watch.HasLength() && volume.MayShowLocalImage(offsetBytes, hole, Now) &&
                LocalDriver.AllowsHole(offsetBytes, hole));
    }

    /// <summary>A replica has sent a message.</summary>
    /// <param name="payload">Its payload, if any; ownership passes to the writer.</param>
    public void OnMessage(int place, scoped in MessageHead head, in IoBuffer payload)
    {
        long now = Now;
        if (Relay.TryTake(place, head, now))
        {
            return;
        }

        if (head.Kind == MessageKind.Congested)
        {
            _home.OnCongested(head.Read<Congested>().PauseNs);
        }

        _payloads.Hold(payload);
        Primary.OnMessage(place, head, payload, now);
    }

    /// <summary>A session has ended.</summary>
    public void OnSessionEnded(int place)
    {
        Relay.Leave(place, Now);
        Primary.OnSessionEnded(place, Now);
        _backlogs.Drop(place);
        _home.OnSessionEnded(place);
    }

    /// <summary>Fails waiting requests and returns all buffers.</summary>
    public void Free()
    {
        _isFreed = true; // First, because a completion may submit another request.
        _alarm.Cancel();
        _peersFirst.Release();
        TakeLeft();
        _left.ForEach(left => left.Completion.OnBlockCompleted(left.Request.Token, BlockStatus.Gone));
        _left.Clear();
        ReturnMemory();
        if (_local?.Reader == this)
        {
            _local.Reader = null;
        }
    }

    bool ITurnParty.TryDeliver()
    {
        // The next stage may close the links, which drops their messages.
        if (_hasStageChanged)
        {
            _peersFirst.Release();
        }

        bool wasAny = false;
        for (int place = 0; place < _links.Length; place++)
        {
            wasAny |= _links[place].TryDeliver(place, this);
        }

        if (_isResting && !wasAny && !TryRest(out _))
        {
            _home.OnAwake();
        }

        if (wasAny || !_hasStageChanged)
        {
            return wasAny;
        }

        _hasStageChanged = false;
        if (Primary.Stage == PrimaryStage.Serving)
        {
            GoOn();
        }

        HasLostWrites |= !Primary.Kept.Includes(_mustKeep);
        _home.OnStage(Primary.Stage);
        return true;
    }

    // If another writer has written meanwhile, or writes are lost, the host's cached data is stale.
    private void GoOn()
    {
        bool isLost = !_keepsWrites || !Primary.Kept.Includes(_unflushed);
        if (_served.Value == 0)
        {
            HasLostFormerWrites = isLost;
        }
        else if (isLost || Primary.WasWrittenSince(_served))
        {
            HasLostWrites = isLost;
            Primary.Volume!.OnFenced(Now);
        }

        _served = Primary.Epoch;
        (BlockRequest, IBlockCompletion)[] left = [.. _left];
        _left.Clear();
        foreach ((BlockRequest request, IBlockCompletion completion) in left)
        {
            Submit(request, completion);
        }
    }

    private void OnAlarm()
    {
        _turn.Begin();
        Primary.OnAlarm(Now);
        _turn.End();
    }

    void IHostReader.OnHostReadEnded(ulong read, int lengthBytes, int result) =>
        Primary.OnLocalReadEnded(read, result, lengthBytes, Now);

    void IReplicaSender.Send<T>(int replica, in T message)
    {
        if (_links[replica].IsOpen)
        {
            SendOrHold(replica, message, default);
        }
    }

    void IReplicaSender.Send<T>(int replica, in T message, in IoBuffer payload)
    {
        if (_links[replica].IsOpen)
        {
            _memory.Share(payload);
            SendOrHold(replica, message, payload);
        }
    }

    void IPrimaryEffects.SendBytes<T>(int replica, in T message, ReadOnlySpan<byte> payload)
    {
        if (_links[replica].IsOpen)
        {
            SendOrHold(replica, message, _memory.CopyOf(payload));
        }
    }

    private void SendOrHold<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        if (_backlogs.Holds(place, T.Kind))
        {
            _backlogs.Put(place, message, payload);
        }
        else if (Relay.IsOn)
        {
            Relay.Send(place, message, payload, Now);
        }
        else
        {
            _relayLinks.Transmit(place, message, payload);
        }
    }

    void IPrimaryEffects.HoldAbove(int replica, ulong sequence) =>
        _backlogs.HoldAbove(replica, sequence, Now);

    void IPrimaryEffects.LeftStream(LeaveReason reason) => _departures[(int)reason]++;

    void IPrimaryEffects.Cork(ReplicaMask replicas)
    {
        for (int place = 0; place < _links.Length; place++)
        {
            (_links[place] as PeerLink)?.Cork(replicas.Has(place));
        }
    }

    void IPrimaryEffects.Close(int replica, CloseReason reason, string text)
    {
        _home.OnClosing(replica, reason, text);
        Relay.Leave(replica, Now);
        _links[replica].Close(reason, text);
    }

    bool IPrimaryEffects.IsOpen(int replica) => _links[replica].IsOpen;

    void IPrimaryEffects.SetAlarm(long at) => _loop.ScheduleAt(_alarm, at);

    bool IPrimaryEffects.CanReadLocally(long offsetBytes, long lengthBytes) =>
        LocalDriver?.Machine.IsCurrent(offsetBytes, lengthBytes) == true;

    bool IPrimaryEffects.CanReadDirectly(long offsetBytes, in IoBuffer buffer) =>
        (buffer.IsMemory || buffer.IsScattered || !_home.VerifiesEveryRead) &&
        LocalDriver!.Machine.TryBeginHostRead(offsetBytes, buffer, _loop.RoundNs);

    void IPrimaryEffects.ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer) =>
        _local!.Driver!.ReadForHost(read, offsetBytes, buffer);

    void IPrimaryEffects.ReleasePayload(in IoBuffer payload) => _payloads.Return(payload);

    void IPrimaryEffects.StageChanged(PrimaryStage stage) => _hasStageChanged = true;

    void IPrimaryEffects.ConfigurationChanged() => _home.OnConfigured();

    void IPrimaryEffects.StillDiffers(int replica, int region) => _home.OnDamaged(
        replica,
        $"data copied to offset {region} MiB reads back differently: its disk or memory is bad");

    void IPrimaryEffects.BlockLost(int replica, long offsetBytes) => _home.OnDamaged(
        replica,
        $"the 4 KiB at byte {offsetBytes} are not what was written, and no other replica has them: they " +
        "cannot be read until they are written again");

    void IPrimaryEffects.Differs(in ScrubDifference difference) => _home.OnDifference(difference);

    void IPrimaryEffects.Repaired(in ScrubDifference difference) => _home.OnRepaired(difference);

    void IPrimaryEffects.ScrubEnded(ScrubReport report) => _home.OnScrubbed(report);
}
