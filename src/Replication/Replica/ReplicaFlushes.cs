using Ublk.Replication.Store;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Replica;

/// <summary>
/// Flushes: syncs everything up to A, appends D, then answers the waiting requests
/// (docs/internals/replication.md, section 4.6 and rules 14, 24). One sync runs at a time, and serves all
/// earlier requests. A request for a sync alone is answered before D is appended, and does not cause that.
/// </summary>
internal sealed class ReplicaFlushes
{
    private readonly ReplicaContext _context;
    private readonly ReplicaProgress _progress;
    private readonly Queue<PendingFlush> _pending = new(64);
    private readonly Queue<PendingFlush> _pendingSyncs = new(64);
    private (PendingFlush Flush, ulong Sync)? _ofClaim;
    private ulong _syncedThrough;
    private ulong _onMedia;
    private bool _isWanted;
    private bool _wasWanted;
    private bool _isRecording;

    /// <summary>Starts with nothing in flight.</summary>
    public ReplicaFlushes(ReplicaContext context, ReplicaProgress progress)
    {
        _context = context;
        _progress = progress;
    }

    /// <summary>Whether a sync, or the append of its D, is in flight.</summary>
    public bool IsBusy { get; private set; }

    /// <summary>D, as seen by a record that is appended now.</summary>
    public ulong Recorded => _isRecording ? _syncedThrough : _context.Durable;

    /// <summary>Syncs begun.</summary>
    public ulong Begun { get; private set; }

    /// <summary>Syncs that have ended, with the record of D if one was due.</summary>
    public ulong Ended { get; private set; }

    /// <summary>Whether nothing is answered or begun: an epoch is starting.</summary>
    public bool IsHeld { get; set; }

    /// <summary>A peer wants everything up to a sequence on stable media.</summary>
    /// <param name="session">The session to reply to.</param>
    public void Add(int session, in Flush flush)
    {
        _pending.Enqueue(new PendingFlush(session, flush.Epoch.Value, flush.Through.Value));
        Step();
    }

    /// <summary>A peer wants everything up to a sequence on stable media, without a record.</summary>
    /// <param name="session">The session to reply to.</param>
    public void Add(int session, in Sync sync)
    {
        _pendingSyncs.Enqueue(new PendingFlush(session, sync.Epoch.Value, sync.Through.Value));
        Step();
    }

    /// <summary>
    /// A candidate wants the whole claim on stable media. D says nothing of operations that were applied out
    /// of order, so this always takes a sync of its own.
    /// </summary>
    /// <param name="session">The session to reply to.</param>
    public void AddOfClaim(int session, in Flush flush)
    {
        _ofClaim = (new PendingFlush(session, flush.Epoch.Value, flush.Through.Value), Begun + 1);
        WantAnyway();
    }

    /// <summary>A start is durable: sequences that were synced before it may be applied anew.</summary>
    public void OnStarted()
    {
        IsHeld = false;
        _onMedia = 0;
    }

    /// <summary>The replica itself wants what is applied on stable media.</summary>
    public void Want()
    {
        _isWanted |= _progress.Applied > _context.Durable;
        Step();
    }

    /// <summary>Requests a sync even if no operation was applied, because data was copied.</summary>
    public void WantAnyway()
    {
        _isWanted = true;
        Step();
    }

    /// <summary>Drops pending flushes, because the volume was promised to another writer.</summary>
    public void Drop()
    {
        IsHeld = false;
        _pending.Clear();
        _pendingSyncs.Clear();
        _ofClaim = null;
        _isWanted = false;
    }

    /// <summary>Continues after an operation was applied or became durable.</summary>
    public void Step()
    {
        if (IsHeld)
        {
            return;
        }

        AnswerDurable();
        AnswerSynced();
        if (IsBusy || _context.IsFailed)
        {
            return;
        }

        if (_isWanted || IsDue(_pending) || IsDue(_pendingSyncs))
        {
            IsBusy = true;
            Begun++;
            (_wasWanted, _isWanted) = (_isWanted, false);
            _syncedThrough = _progress.Applied;
            _context.Effects.SyncImage(ReplicaContext.Name(ReplicaIo.Sync));
        }
    }

    /// <summary>The image is on stable media.</summary>
    /// <returns>False when the ring has no room for D: the replica cannot go on.</returns>
    public bool OnSynced()
    {
        // A write has failed, and its region claims the D of that moment. The writer still counts this
        // replica there, so a higher D would make it consider data flushed that no recovery finds.
        if (_context.Breaking.Count > 0)
        {
            _syncedThrough = _context.Durable;
        }

        _onMedia = Math.Max(_onMedia, _syncedThrough);
        if (!_wasWanted && !TryLowerToAsked())
        {
            OnDurable();
            return true;
        }

        AnswerSynced();
        _isRecording = true;
        var entry = new DurableEntry(new HistoryPoint(_context.State.History.Last.Epoch, _syncedThrough));
        return _context.Log.Append(entry, ReplicaContext.Name(ReplicaIo.Sync)) == AppendResult.Queued;
    }

    /// <summary>D is durable, or need not be recorded.</summary>
    public void OnDurable()
    {
        IsBusy = _isRecording = false;
        Ended++;
        if (_ofClaim is { } claimed && Ended >= claimed.Sync)
        {
            _ofClaim = null;
            _pending.Enqueue(claimed.Flush);
        }

        Step();
    }

    /// <summary>Fails all pending flushes, because the replica has failed.</summary>
    public void Fail()
    {
        IsBusy = _isRecording = false;
        _pendingSyncs.Clear(); // The writer's session ends.
        _ofClaim = null;
        while (_pending.TryDequeue(out PendingFlush flush))
        {
            Answer(flush, AnswerStatus.Failed);
        }
    }

    private void AnswerDurable()
    {
        while (_pending.TryPeek(out PendingFlush flush) && flush.Through <= _context.Durable)
        {
            _ = _pending.Dequeue();
            Answer(flush, AnswerStatus.Ok);
        }
    }

    // D is what was asked for, so that replicas have equal claims after a power loss, and the writer's own is
    // the source. One that lags begins its sync last and would claim most, but lacks the newest writes.
    private bool TryLowerToAsked()
    {
        ulong? asked = null;
        foreach (PendingFlush flush in _pending)
        {
            if (flush.Through <= _syncedThrough)
            {
                asked = Math.Max(asked ?? _context.Durable, flush.Through);
            }
        }

        _syncedThrough = asked ?? _syncedThrough;
        return asked is not null;
    }

    private bool IsDue(Queue<PendingFlush> requests) =>
        requests.TryPeek(out PendingFlush first) && first.Through <= _progress.Applied;

    // One reply serves all requests that it covers.
    private void AnswerSynced()
    {
        ulong through = Math.Max(_onMedia, _context.Durable);
        PendingFlush? last = null;
        while (!IsHeld && _pendingSyncs.TryPeek(out PendingFlush sync) && sync.Through <= through)
        {
            last = _pendingSyncs.Dequeue();
        }

        if (last is { } covered)
        {
            _context.Effects.Send(
                covered.Session, new Synced(new Epoch(covered.Epoch), new Sequence(through)));
        }
    }

    private void Answer(PendingFlush flush, AnswerStatus status) => _context.Effects.Send(
        flush.Session, new Flushed(
            new Epoch(flush.Epoch), new Sequence(flush.Through), status,
            new Sequence(_progress.Applied), new Sequence(_context.Durable)));

    private readonly record struct PendingFlush(int Session, ulong Epoch, ulong Through);
}
