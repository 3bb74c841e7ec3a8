using Ublk.Replication.State;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire;
using Ublk.Wire.Blocks;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Primary;

/// <summary>
/// The writer of a volume in one epoch, from the first promise to the last reply: acquires the volume, serves
/// it, and readmits replicas that were absent. A pure state machine with no thread, clock, socket or file.
/// Used on one thread; effects complete asynchronously.
/// </summary>
public sealed partial class VolumePrimary : IVolumeEffects
{
    private const string NotServed = "the volume is not served yet";

    private readonly PrimaryOptions _options;
    private readonly IPrimaryEffects _effects;
    private readonly Membership _membership;
    private readonly Promotion _promotion;
    private readonly Admissions _admissions;
    private readonly PeerReads _reads;
    private readonly Scrubs _scrubs;
    private readonly Regrouping _regrouping;
    private readonly bool[] _isOpen = new bool[ReplicaMask.Places];
    private readonly WriterAlarm _alarm;
    private VolumeMachine? _volume;
    private long _now;

    /// <summary>Creates a writer that asks for promises as replicas connect.</summary>
    public VolumePrimary(PrimaryOptions options, IPrimaryEffects effects)
    {
        _options = options;
        _effects = effects;
        _alarm = new WriterAlarm(effects);
        _membership = new Membership(options, effects);
        var ids = new RequestIds();
        _promotion = new Promotion(options, ids, effects, _membership);
        _admissions = new Admissions(options, ids, effects, _promotion, _membership);
        _reads = new PeerReads(options.Epoch, ids, effects);
        _scrubs = new Scrubs(options.Epoch, ids, effects, _membership, _admissions.Pace);
        _regrouping = new Regrouping(options, effects, _membership);
    }

    /// <summary>The current stage.</summary>
    public PrimaryStage Stage { get; private set; } = PrimaryStage.Claiming;

    /// <summary>The highest epoch seen promised to another writer; 0 for none.</summary>
    public Epoch HigherEpoch { get; private set; }

    /// <summary>The epoch.</summary>
    public Epoch Epoch => _options.Epoch;

    /// <summary>The serving state machine; null until serving begins.</summary>
    public VolumeMachine? Volume => _volume;

    /// <summary>The configuration in force.</summary>
    public VolumeConfiguration Configuration => _membership.Current;

    /// <summary>Number of the newest configuration, in force or not.</summary>
    public ConfigurationNumber NewestConfiguration => _membership.Newest;

    /// <summary>Whether all voters' identities are known. Only then can a configuration be sent.</summary>
    public bool IsNamed => _membership.IsNamed;

    /// <summary>The volume's size in force, in bytes.</summary>
    public long SizeBytes => _membership.SizeBytes;

    /// <summary>Whether the configuration given last is not in force yet.</summary>
    public bool IsReconfiguring => _membership.IsChanging;

    /// <summary>
    /// While serving, whether a joint configuration may be followed by one of its new set: what was
    /// acknowledged before it is on stable media on W of the new set too.
    /// </summary>
    public bool IsSettled => _volume is not null && _membership.IsSettled(_volume);

    /// <summary>
    /// While serving, whether the volume was written in an epoch between an earlier one and this one. A user
    /// that has cached data from the earlier epoch may continue only if it was not.
    /// </summary>
    public bool WasWrittenSince(Epoch earlier) => _promotion.WasWrittenSince(earlier);

    /// <inheritdoc cref="Promotion.Kept"/>
    internal KeptWrites Kept => _promotion.Kept;

    /// <summary>The last acknowledged write, unless it is durable; otherwise the default.</summary>
    internal Store.HistoryPoint Unflushed =>
        _volume is { IsFlushed: false } ? new(Epoch.Value, _volume.Acknowledged) : default;

    /// <summary>Opens the session to a replica that has connected.</summary>
    public void OnSession(int place, long now)
    {
        SetClock(now);
        if (_membership[place] is not { } member)
        {
            _effects.Close(place, CloseReason.WrongConfiguration, "the replica is not part of the volume");
            return;
        }

        _effects.Send(place, new OpenSession(
            _options.Epoch, SessionRole.Writer, _options.Volume, member.Replica, member.Incarnation,
            _membership.Newest, _options.Writer, _membership.SizeBytes, _options.BlockBytes,
            Store.StoreFormat.RegionBytes, Store.StoreFormat.GrainBytes));
    }

    /// <summary>A session has ended.</summary>
    public void OnSessionEnded(int place, long now)
    {
        SetClock(now);
        _isOpen[place] = false;
        _promotion.OnLost(place);
        if (_volume is { Stage: VolumeStage.Serving } && _volume.Replicas.InStream.Has(place) && Knows(place))
        {
            _effects.LeftStream(LeaveReason.Disconnected);
        }

        if (_volume is not null)
        {
            _regrouping.OnLeaving(_volume, place, now);
            _volume.OnReplicaLost(place, now);
            _reads.OnLost(place, read => _volume.OnReadEnded(read, place, BlockStatus.Gone, now));
        }

        _scrubs.OnLost(place);
        _admissions.OnLost(place); // Copies from it need another source.
        Step();
    }

    /// <summary>Handles a received message.</summary>
    /// <param name="payload">Its payload, if any; owned by the writer until it releases it.</param>
    public void OnMessage(int place, scoped in MessageHead head, in IoBuffer payload, long now)
    {
        SetClock(now);
        _regrouping.Hear(place, now);
        switch (head.Kind)
        {
            case MessageKind.Applied: OnApplied(place, head.Read<Applied>()); break;
            case MessageKind.Flushed: OnFlushed(place, head.Read<Flushed>()); break;
            case MessageKind.Synced: OnSynced(place, head.Read<Synced>()); break;
            case MessageKind.Grant: OnGrant(place, head.Read<Grant>()); break;
            case MessageKind.SessionState: OnSessionState(place, head.Read<SessionState>()); break;
            case MessageKind.Claim: OnClaim(place, head.Read<Claim>()); break;
            case MessageKind.ClaimEntries:
                Answers.OnClaimEntries(place, head.Read<ClaimEntries>(), now);
                break;
            case MessageKind.Versions: Answers.OnVersions(place, head.Read<Versions>()); break;
            case MessageKind.EpochStarted: OnEpochStarted(place, head.Read<EpochStarted>()); break;
            case MessageKind.Digests:
                _scrubs.OnDigests(place, head.Read<Digests>(), payload, Answers.Copies);
                break;
            case MessageKind.Unverified: _scrubs.OnUnverified(place, head.Read<Unverified>()); break;
            case MessageKind.Damaged: _scrubs.Repairs.Add(head.Read<Damaged>().Region); break;
            case MessageKind.CopyChunk:
                _scrubs.OnChunk(place, head.Read<CopyChunk>(), payload, Answers.Copies);
                break;
            case MessageKind.Copied: OnCopied(place, head.Read<Copied>()); break;
            case MessageKind.Holes: OnHoles(place, head.Read<Holes>()); break;
            case MessageKind.ChangedBlocks:
                Answers.Copies.OnChanges(place, head.Read<ChangedBlocks>());
                break;
            case MessageKind.Congested:
                _admissions.Copies.Turns.OnCongested(head.Read<Congested>().PauseNs);
                break;
            case MessageKind.ReadReply: OnReadReply(place, head.Read<ReadReply>(), payload); break;
            case MessageKind.Configured: OnConfigured(place, head.Read<Configured>()); break;
            case MessageKind.Close: break; // The driver ends the session.
            default:
                _effects.Close(
                    place, CloseReason.ProtocolError, $"{head.Kind} is not a valid message from a replica");
                break;
        }

        Step();
    }

    /// <summary>Takes a request of the host, while serving. A write's payload is ours.</summary>
    /// <param name="completion">The completion callback; called exactly once.</param>
    public void Submit(in BlockRequest request, IBlockCompletion completion, long now)
    {
        SetClock(now);
        VolumeMachine volume = _volume ?? throw new InvalidOperationException(NotServed);
        uint crc = request.Operation == BlockOperation.Write ? Crc32C.Compute(request.Buffer.Span) : 0;
        volume.Submit(request, crc, _admissions.Watch(completion, _scrubs.Whole.IsRunning), now);
        Step();
    }

    /// <summary>A read of the local image has ended.</summary>
    /// <param name="read">The ID that it was started with.</param>
    /// <param name="result">Bytes, or −errno.</param>
    /// <param name="lengthBytes">What was asked for.</param>
    public void OnLocalReadEnded(ulong read, int result, int lengthBytes, long now)
    {
        SetClock(now);
        BlockStatus status = BlockStatus.Ok;
        if (result != lengthBytes)
        {
            status = result is -Errno.EINVAL or -Errno.EILSEQ ? BlockStatus.NeedsMemory : BlockStatus.IoError;
        }

        _volume!.OnReadEnded(read, _options.Local, status, now);
        Step();
    }

    /// <summary>Finishes pending requests, flushes, and releases the volume.</summary>
    public void Release(long now)
    {
        SetClock(now);
        _volume?.Release(now);
        Step();
    }

    /// <summary>
    /// Begins to compare all replicas that are in sync, while serving; ends with
    /// <see cref="IPrimaryEffects.ScrubEnded"/>. One that is running starts over.
    /// </summary>
    public void BeginScrub(ScrubOptions options, long now)
    {
        SetClock(now);
        _scrubs.Whole.Begin(options, _volume ?? throw new InvalidOperationException(NotServed));
        Step();
    }

    /// <summary>The holes that a replica's running resync has not had to copy, in regions.</summary>
    public int SkippedAt(int place) => _admissions.SkippedAt(place);

    /// <summary>Whether a replica is in a place.</summary>
    public bool Knows(int place) => _membership[place] is not null;

    /// <summary>
    /// Gives a replica a place as a learner: it receives data but does not vote yet. If it takes the place of
    /// a member whose disk was lost, it must have no session before the volume is served.
    /// </summary>
    public void Add(int place, ReplicaMember member) => _membership.Add(place, member);

    /// <summary>Frees the place of a learner that the cluster's metadata no longer lists.</summary>
    /// <param name="place">Its place; it has no session.</param>
    public void Remove(int place)
    {
        _membership.Remove(place);
        _volume?.Replicas.Free(place);
    }

    /// <summary>
    /// Changes the voting replicas or grows the volume while serving: one step of the procedure in rule 18.
    /// The cluster metadata has already recorded the step.
    /// </summary>
    /// <param name="sizeBytes">Size in bytes, at least that in force.</param>
    public void Reconfigure(VolumeConfiguration next, long sizeBytes, long now)
    {
        SetClock(now);
        _membership.Begin(next, sizeBytes);
        foreach (int place in _volume!.Replicas.Connected)
        {
            if (_admissions.MayConfigure(place))
            {
                _membership.Tell(place);
            }
        }

        Step();
    }

    /// <summary>
    /// Until then it needs no tick, unless an event comes first. An idle volume needs only its heartbeats.
    /// </summary>
    public long NextTickAt(long now) =>
        _volume is { IsUndecided: false } && !_membership.IsChanging && Degrading.Wanted is null &&
        !_scrubs.Whole.IsRunning && _scrubs.Repairs.IsIdle ? _volume.NextTickAt(now) : now;

    /// <summary>Handles a timer tick.</summary>
    public void OnTick(long now)
    {
        SetClock(now);
        _promotion.OnTick(now);
        if (_volume is not null)
        {
            _regrouping.OnTick(_volume, now);
            _volume.OnTick(now);
        }

        _promotion.Copies.Begin();
        _admissions.OnTick();
        if (_admissions.IsAtImpasse)
        {
            _volume!.GiveUp(now);
        }

        Step();
    }

    /// <summary>The time given to <see cref="IPrimaryEffects.SetAlarm"/> has come.</summary>
    public void OnAlarm(long now)
    {
        SetClock(now);
        if (_alarm.OnRung(now))
        {
            _volume?.OnAlarm(now);
        }

        Step();
    }

    bool IVolumeEffects.CanAllSync => _membership.AllVoteAndAreOpen();

    void IVolumeEffects.SendOperation(int replica, in WindowOperation operation, ulong committed)
    {
        _admissions.OnOperation(operation);
        _scrubs.OnOperation(operation);
        Write write = StreamMessages.WriteOf(operation, _options.Epoch, committed, _volume!.Replicas.View);
        if (operation.Operation == BlockOperation.Write)
        {
            _effects.Send(replica, write, operation.Payload);
        }
        else
        {
            _effects.Send(replica, write);
        }
    }

    void IVolumeEffects.SendFlush(int replica, ulong through) => _effects.Send(replica, new Flush(
        _options.Epoch, new Sequence(through), new Sequence(_volume!.Replicas.Committed)));

    void IVolumeEffects.SendSync(int replica, ulong through) =>
        _effects.Send(replica, new Sync(_options.Epoch, new Sequence(through)));

    void IVolumeEffects.SetAlarm(long at) => _alarm.SetForVolume(at);

    void IVolumeEffects.Cork(ReplicaMask replicas) => _effects.Cork(replicas);

    void IVolumeEffects.HoldAbove(int replica, ulong sequence) => _effects.HoldAbove(replica, sequence);

    long IVolumeEffects.Borrow(long bytes) => _effects.Borrow(bytes);

    void IVolumeEffects.CopyFirst(long offsetBytes, long lengthBytes, CopyWaiter waiter) =>
        _admissions.CopyFirst(offsetBytes, lengthBytes, waiter);

    void IVolumeEffects.SendHeartbeat(int replica, long sentAt, ulong acknowledged, ulong committed) =>
        _effects.Send(replica, new Heartbeat(
            _options.Epoch, sentAt, _options.LeaseMs, new Sequence(committed), new Sequence(acknowledged)));

    bool IVolumeEffects.CanReadLocally(long offsetBytes, long lengthBytes) =>
        _effects.CanReadLocally(offsetBytes, lengthBytes);

    bool IVolumeEffects.CanReadDirectly(long offsetBytes, in IoBuffer buffer) =>
        _effects.CanReadDirectly(offsetBytes, buffer);

    void IVolumeEffects.ReadLocally(ulong read, long offsetBytes, in IoBuffer buffer) =>
        _effects.ReadLocally(read, offsetBytes, buffer);

    void IVolumeEffects.ReadFromPeer(
        int replica, ulong read, long offsetBytes, in IoBuffer buffer, ulong acknowledged) =>
        _reads.Ask(replica, read, offsetBytes, buffer, acknowledged);

    void IVolumeEffects.LeaveStream(int replica, LeaveReason reason)
    {
        _effects.LeftStream(reason);
        _effects.Close(replica, reason == LeaveReason.Failed ? CloseReason.Failed : CloseReason.Overloaded,
            "the replica will be brought up to date by a resync");
    }

    void IVolumeEffects.ReleasePayload(in IoBuffer payload) => _effects.ReleasePayload(payload);

    void IVolumeEffects.Ended(VolumeStage stage)
    {
        if (stage == VolumeStage.Released)
        {
            foreach (int place in _volume!.Replicas.Connected)
            {
                _effects.Send(place, new Release(_options.Epoch));
            }
        }
    }

    private void SetClock(long now)
    {
        _now = now;
        _admissions.Now = now;
        _promotion.Copies.Now = now;
        _admissions.Copies.Now = now;
    }

    private IReplicaAnswers Answers => _volume is null ? _promotion : _admissions;

    private void Fence(Epoch epoch)
    {
        HigherEpoch = epoch > HigherEpoch ? epoch : HigherEpoch;
        if (_volume is null)
        {
            _promotion.OnOutbid();
        }
        else
        {
            _volume.OnFenced(_now);
        }
    }
}
