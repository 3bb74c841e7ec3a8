using Ublk.Replication.Checksums;
using Ublk.Replication.State;
using Ublk.Replication.Store;
using Ublk.Uring;
using Ublk.Uring.Native;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// One replica of a volume: accepts operations from the promised writer, applies them to its image, and
/// reports accurately what it holds. A pure state machine with no thread, clock, socket or file. Used on one
/// thread; effects complete asynchronously. No allocation per operation. Source:
/// docs/internals/replication.md, sections 3 to 8.
/// </summary>
public sealed partial class ReplicaMachine : IMetadataLogEffects
{
    private readonly ReplicaContext _context;
    private readonly IReplicaEffects _effects;
    private readonly ReplicaProgress _progress;
    private readonly ReplicaIntents _intents;
    private readonly ReplicaWrites _writes;
    private readonly ReplicaFlushes _flushes;
    private readonly ReplicaPromises _promises;
    private readonly ReplicaClaims _claims;
    private readonly ReplicaStart _start;
    private readonly ReplicaReads _reads;
    private readonly ReplicaCopies _copies;
    private readonly ReplicaResync _resync;
    private readonly ReplicaHoles _holes;
    private readonly ReplicaChanges _changes;
    private readonly ReplicaSessions _sessions = new();
    private readonly RangeOrder _order;
    private bool _isReady;
    private ReplicaCondition _openingCondition;
    private bool _isDead;
    private long _lastWriteAt;

    /// <summary>Opens a loaded replica. It answers once its opening record is durable.</summary>
    /// <param name="live">Its live page; reinitialized here unless it is trusted.</param>
    /// <param name="scratch">Memory of <see cref="ScratchBytes"/>, for I/O in flight.</param>
    /// <param name="cache">Its cached checksums; released here unless they are trusted.</param>
    /// <param name="now">The clock, in nanoseconds that also pass while the host sleeps.</param>
    public ReplicaMachine(
        ReplicaOptions options, OpenedReplica opened, LivePage<MappedLiveMemory> live, BootEntry boot,
        in IoBuffer scratch, IChecksumMemory cache, IReplicaEffects effects, long now)
    {
        _effects = effects;
        IoBuffer record = scratch.Slice(0, MetadataRecord.Bytes);
        var log = new MetadataLog(opened.State, opened.Layout, opened.Position, record, this);
        _context = new ReplicaContext
        {
            Options = options, Superblock = opened.Superblock, Log = log, Effects = effects, Live = live,
            Now = now,
        };
        bool isTrusted = opened.Trust == LivePageTrust.Trusted, isCopy = opened.IsCopy || State.Boot.IsCopy;
        RestoreLive(opened, live, boot, isTrusted);
        _context.Checksums = new ReplicaChecksums(
            _context, opened, cache,
            scratch.Slice(record.LengthBytes, ReplicaChecksums.ScratchBytes(options)),
            OnEnded);
        _context.Image = _image = new OverlayAccess(_context, Checksums);
        RestoreChanges(opened);
        _progress = new ReplicaProgress(_context, opened.Applied.Sequence);
        foreach (LiveOperation operation in opened.OutOfOrder)
        {
            _progress.Restore(operation.Sequence);
        }

        _intents = new ReplicaIntents(_context);
        int firstPiece = options.MaxOperations, firstRead = firstPiece + ReplicaResync.MaxPieces;
        RangeOrder order = _order =
            new(firstRead + options.MaxReads) { OnTurn = slot => OnTurn(slot, firstRead) };
        _flushes = new ReplicaFlushes(_context, _progress);
        _promises = new ReplicaPromises(_context);
        _resync = new ReplicaResync(_context, _flushes, _intents, order, firstPiece)
        {
            Applied = () => _progress.Applied,
            HighestAccepted = () => _writes!.Next - 1,
        };
        _writes = new ReplicaWrites(_context, _progress, _intents, order)
        {
            OnAccepted = _resync.OnOperation,
            OnApplied = OnApplied,
        };
        _claims = new ReplicaClaims(_context, _progress)
        {
            IsMemoryIntact = (isTrusted || State.Boot.IsClosed) && !isCopy,
        };
        _changes = new ReplicaChanges(_context);
        _start = new ReplicaStart(_context, _progress, _changes, _intents);
        _reads = new ReplicaReads(_context, _progress, order, firstRead);
        _copies = new ReplicaCopies(_context, _intents, _flushes);
        _holes = new ReplicaHoles(_context, _flushes, _resync, IsInStream);
        _cuts = new ReplicaCuts(_context, _progress, _writes, _image);
        _lastWriteAt = now;
        RecordOpening(opened, boot with { IsCopy = isCopy, HasLiveChecksums = true });
        Checksums.Open(opened);
    }

    /// <summary>The durable state.</summary>
    public MetadataState State => _context.State;

    /// <summary>A: everything up to it is applied here.</summary>
    public ulong Applied => _progress.Applied;

    /// <summary>D: everything up to it is on stable media here.</summary>
    public ulong Durable => _context.Durable;

    /// <summary>C, as reported by the epoch's primary.</summary>
    public ulong Committed => _promises.Committed;

    /// <summary>The promise.</summary>
    public PromiseEntry Promise => _promises.Current;

    /// <inheritdoc cref="ReplicaPromises.IsLeased"/>
    internal bool IsLeased => _promises.IsLeased;

    /// <summary>Whether a metadata write has failed. The replica then no longer answers.</summary>
    public bool IsDead => _isDead;

    /// <summary>Whether bringing data to stable media failed: only a new process may try again.</summary>
    public bool HasFailed => _context.IsFailed;

    /// <summary>Whether it is voided or failed, also while its opening has yet to record that.</summary>
    public bool IsInDoubt => (_isReady ? State.Condition : _openingCondition) != ReplicaCondition.Sound;

    /// <summary>Whether operations wait because the image has no room for them.</summary>
    public bool LacksRoom => _writes.LacksRoom;

    /// <summary>Whether nothing is in flight.</summary>
    public bool IsIdle => _writes.Count == 0 && _copies.Count == 0 && !_flushes.IsBusy && _reads.IsIdle &&
        _start.Stage == StartStage.None && _holes.IsIdle && _context.Log.IsIdle && Checksums.IsIdle;

    private bool IsServed => IsStarted && _sessions.Writer >= 0;

    /// <summary>Whether the epoch of the promise may write here.</summary>
    private bool IsStarted => _promises.Current.Epoch != 0 && _start.Stage == StartStage.None &&
        State.EpochStart.Epoch == _promises.Current.Epoch;

    /// <summary>The memory that a replica needs for its own I/O, in bytes.</summary>
    public static int ScratchBytes(ReplicaOptions options) =>
        MetadataRecord.Bytes + ReplicaChecksums.ScratchBytes(options);

    /// <summary>
    /// Whether the image has the current bytes of a range; to be asked before a read and when it has ended.
    /// </summary>
    public bool IsCurrent(long offsetBytes, long lengthBytes) =>
        !_context.IsFailed && !_context.IsMissing(offsetBytes, lengthBytes);

    /// <summary>A session has ended.</summary>
    public void OnSessionEnded(int session, long now)
    {
        _context.Now = now;
        Forget(session);
        Settle();
    }

    /// <summary>An operation on the image has ended.</summary>
    /// <param name="io">The ID that it was started with.</param>
    /// <param name="result">Bytes, 0, or −errno.</param>
    public void OnImageEnded(ulong io, int result, long now)
    {
        _context.Now = now;
        if (ReplicaContext.KindOf(io) is ReplicaIo.Sync or ReplicaIo.Start)
        {
            OnEnded(io, result);
        }
        else
        {
            Checksums.Complete(io, result);
        }

        FailUnless(!Checksums.HasFailed);
        Settle();
    }

    private void OnEnded(ulong io, int result)
    {
        int slot = (int)ReplicaContext.ValueOf(io);
        switch (ReplicaContext.KindOf(io))
        {
            case ReplicaIo.Operation:
                if (!_writes.OnImageEnded(slot, result))
                {
                    Break(slot);
                }

                break;
            case ReplicaIo.Read:
                _reads.OnImageEnded(slot, result);
                break;
            case ReplicaIo.Overlay:
                _image.OnRead(ReplicaContext.ValueOf(io), result);
                break;
            case ReplicaIo.Stale:
                Checksums.OnStaleRead(result, goesOn: IsServed);
                break;
            case ReplicaIo.Copy:
                FailUnless(_copies.OnImageEnded(slot, result));
                break;
            case ReplicaIo.Piece:
                FailUnless(_resync.OnImageEnded(slot, result));
                break;
            case ReplicaIo.Sync:
                bool isSynced = result >= 0;
                FailUnless(isSynced && (_isDead || _flushes.OnSynced()));
                break;
            case ReplicaIo.Start:
                FailUnless(result >= 0);
                if (result >= 0 && !_isDead)
                {
                    _start.Record();
                }

                break;
            default:
                throw new InvalidOperationException($"image operation {io:x} is unknown to this replica");
        }
    }

    /// <summary>A search for holes has ended.</summary>
    /// <param name="search">The ID that it was started with.</param>
    public void OnHolesFound(ulong search, RegionRuns holes, long now)
    {
        _context.Now = now;
        _holes.OnFound(search, holes);
        Settle();
    }

    /// <summary>A metadata record has been written.</summary>
    /// <param name="result">0, or −errno.</param>
    public void OnMetadataWritten(int result, long now)
    {
        _context.Now = now;
        _context.Log.WriteCompleted(result);
        Settle();
    }

    /// <summary>Handles timers: grants expire, intents are cleared, an idle volume is flushed.</summary>
    public void OnTick(long now)
    {
        _context.Now = now;
        if (_promises.IsOverdue && !IsAtRest)
        {
            int session = _promises.TakeAsker();
            _promises.Refuse(session, new Epoch(_promises.Current.Epoch), ClaimAnswer.Failed);
        }

        bool isIdle = now - _lastWriteAt > _context.Options.IdleNs;
        if (IsStarted && !_context.IsFailed)
        {
            if (isIdle && _intents.HotRegions > 0)
            {
                _flushes.Want();
            }

            // The larger budget fills five records, and cools 16 GiB in 32 ticks.
            _intents.Clear(_promises.Committed, isIdle, budget: isIdle && _context.Log.IsIdle ? 512 : 64);
        }

        Checksums.OnTick(isIdle, IsServed);
        _intents.OnTick();
        _writes.TryForRoom();
        _image.OnTick();
        Settle();
        if (_sessions.Count == 0)
        {
            _writes.Trim();
            _order.Trim();
        }
    }

    void IMetadataLogEffects.WriteDurably(long offsetBytes, in IoBuffer record) =>
        _effects.WriteMetadata(offsetBytes, record);

    void IMetadataLogEffects.RecordDurable(ulong number) => _context.Live.LastRecord = number;

    void IMetadataLogEffects.MetadataFailed(int result)
    {
        _isDead = true;
        _sessions.CloseAll(_effects, CloseReason.Failed, $"metadata write failed: {Errno.Describe(result)}");
        _writes.Session = -1;
    }

    void IMetadataLogEffects.Completed(ulong token)
    {
        ulong value = ReplicaContext.ValueOf(token);
        switch (ReplicaContext.KindOf(token))
        {
            case ReplicaIo.Mark:
                _intents.OnMarked(value);
                _writes.OnMarked(value);
                _copies.OnMarked(value);
                break;
            case ReplicaIo.View:
                _writes.OnViewDurable();
                break;
            case ReplicaIo.Sync:
                _flushes.OnDurable();
                break;
            case ReplicaIo.ChecksumSync:
                Checksums.Sync.OnRecorded();
                break;
            case ReplicaIo.Promise:
                _promises.OnDurable(value);
                break;
            case ReplicaIo.Start:
                FinishStart();
                break;
            case ReplicaIo.Broken:
                _context.Breaking.RemoveAt(0); // Records become durable in order.
                ShowCondition();
                _writes.Finish((int)value);
                FinishBreaking();
                break;
            case ReplicaIo.Condition:
                ShowCondition();
                FinishFailing();
                break;
            case ReplicaIo.Whole:
                FinishRegion((int)value);
                break;
            case ReplicaIo.Healed:
                ShowCondition();
                AnswerWhole((int)value);
                break;
            case ReplicaIo.Configuration:
                FinishConfiguration();
                break;
            case ReplicaIo.Opening:
                _isReady = true;
                _context.Live.MakeReady();
                ShowCondition();
                _sessions.ForEach(OnMayOpen);
                break;
            case ReplicaIo.Closing:
                _closeStage = CloseStage.Closed;
                break;
            default:
                break; // A longer lease is already in the state.
        }
    }

    private static void RestoreLive(
        OpenedReplica opened, LivePage<MappedLiveMemory> live, BootEntry boot, bool isTrusted)
    {
        if (!isTrusted)
        {
            // Until the ring says "voided", only a page that is not trusted shows that memory was lost.
            live.Prepare(
                opened.Superblock.Identity.Incarnation, boot, opened.State, opened.Position.LastRecord,
                opened.Applied);
            if (opened.State.Boot.IsClosed)
            {
                live.MakeReady(); // Nothing was lost, and the opening is about to replace the ring's proof.
            }

            return;
        }

        live.Mounting = boot.Mounting;
        if (live.Applied.Epoch != opened.Applied.Epoch)
        {
            live.BeginHistory(opened.Applied); // A crash came between updating the ring and the page.
        }
    }

    // Runs at the end of every event: resumes waiting work, and issues all appends together.
    private void Settle()
    {
        StepCuts();
        if (_isDead)
        {
            return;
        }

        if (_writes.IsCrowded && IsStarted && !_context.IsFailed)
        {
            _intents.Clear(_promises.Committed, isIdle: true, budget: 16);
            _writes.Retry();
            if (_writes.IsCrowded)
            {
                _flushes.Want(); // Only now: one sync lets many later rounds clear intents.
                Checksums.Hurry();
            }
        }

        if (_start.Stage == StartStage.Draining && IsDrained)
        {
            _start.Sync();
        }

        RecordStartWhenThereIsRoom();

        if (_promises.MayAnswer && IsAtRest && _start.Stage == StartStage.None)
        {
            _claims.SendClaim(_promises.TakeAsker(), _promises);
        }

        if (IsStarted)
        {
            _resync.Step();
        }

        _copies.Step();
        _holes.Step();
        _reads.Step();
        Checksums.Step();
        StepClose();
        MoveRingWhenPaused();
        _context.Log.Issue();
    }

    // Only reads and operations wait for a turn; pieces never do.
    private void OnTurn(int slot, int firstRead)
    {
        if (slot >= firstRead)
        {
            _reads.OnTurn(slot - firstRead);
        }
        else
        {
            _writes.OnTurn(slot);
        }
    }

    private bool IsDrained => _writes.IssuedCount == 0 && _copies.Count == 0 &&
        _resync.Count == 0 && _context.Leaving.Count == 0 && _context.LeavingHoles.IsEmpty &&
        !_flushes.IsBusy && !_start.IsSyncing;

    // A claim waits for reads too: a replica with a stalled disk is of no use to a recovery.
    private bool IsAtRest => IsDrained && _reads.IsIdle;

    private void OnApplied()
    {
        _lastWriteAt = _context.Now;
        _flushes.Step();
    }
}
