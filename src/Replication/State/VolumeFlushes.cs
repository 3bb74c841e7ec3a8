using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <summary>
/// Flushes of the host, and whatever else is to be on stable media before it is answered: complete once what
/// was acknowledged before is recorded as durable on a write quorum, or synced on all replicas
/// (docs/internals/replication.md, section 4.6 and rule 24).
/// </summary>
internal sealed class VolumeFlushes
{
    private readonly HostRequests _requests;
    private readonly ReplicaTable _replicas;
    private readonly VolumeSyncs _syncs;
    private readonly VolumeClock _clock;
    private readonly VolumeAlarm _alarm;
    private readonly IVolumeEffects _effects;
    private readonly Queue<WaitingFlush> _waiting;
    private readonly ulong _lastVolatile;
    private ulong _wanted;
    private ulong _askedToRecord;

    /// <summary>Starts with nothing in flight.</summary>
    /// <param name="firstSequence">First sequence of the epoch.</param>
    /// <param name="replicas">Knows what is durable where.</param>
    public VolumeFlushes(
        VolumeOptions options, ulong firstSequence, HostRequests requests, ReplicaTable replicas,
        VolumeClock clock, VolumeAlarm alarm, IVolumeEffects effects)
    {
        _requests = requests;
        _replicas = replicas;
        _clock = clock;
        _alarm = alarm;
        _effects = effects;
        _syncs = new VolumeSyncs(replicas, firstSequence, options.IdleFlushInterval, clock, effects);
        _waiting = new Queue<WaitingFlush>(options.MaxRequests);
        _lastVolatile = options.AcknowledgesDurable ? firstSequence - 1 : ulong.MaxValue;
    }

    /// <summary>Everything up to this sequence is durable.</summary>
    public ulong Safe => Math.Max(_replicas.Committed, _syncs.OnAll);

    /// <summary>
    /// A flush of the host. If every write waits until it is durable, only earlier epochs can have answered
    /// one that is not.
    /// </summary>
    /// <param name="acknowledged">Highest acknowledged sequence.</param>
    public void StartFlush(ulong id, ulong acknowledged) =>
        Start(id, Safe >= _lastVolatile ? Safe : acknowledged);

    /// <summary>Lets a request wait until everything up to a sequence is durable.</summary>
    /// <param name="acknowledged">Highest acknowledged sequence.</param>
    public void Start(ulong id, ulong acknowledged)
    {
        _ = _requests.TryFind(id, out int slot);
        if (Safe >= acknowledged)
        {
            _requests.Answer(slot, BlockStatus.Ok);
            return;
        }

        _requests[slot].Through = _wanted = acknowledged;
        if (!_syncs.TryAsk(acknowledged))
        {
            Ask(acknowledged);
        }

        _waiting.Enqueue(new WaitingFlush(id, acknowledged, _syncs.AskedAt));
        WatchForLateReplica();
    }

    /// <summary>Lets the replicas sync once they have applied an operation: a flush is coming.</summary>
    /// <param name="sequence">The operation, which they were just sent.</param>
    public void Anticipate(ulong sequence) => _syncs.TryAsk(sequence);

    /// <summary>Asks each replica that counts in any region to flush, unless it was already asked.</summary>
    /// <param name="acknowledged">Highest acknowledged sequence.</param>
    public void Ask(ulong acknowledged)
    {
        _askedToRecord = Math.Max(_askedToRecord, acknowledged);
        foreach (int place in _replicas.Useful)
        {
            if (_replicas.MarkFlush(place, acknowledged))
            {
                _effects.SendFlush(place, acknowledged);
            }
        }
    }

    /// <summary>Sends the flush to newly joined replicas too, if a request waits for it.</summary>
    /// <param name="acknowledged">Highest acknowledged sequence.</param>
    public void Repeat(ulong acknowledged)
    {
        if (_waiting.Count > 0)
        {
            Ask(acknowledged);
        }
    }

    /// <summary>Asks for records if flushes wait for a replica that is late, or no longer counts.</summary>
    public void Step()
    {
        bool isLate = _clock.Now >= _alarm.SyncLateAt;
        if (isLate)
        {
            _syncs.OnLate();
            _alarm.SyncLateAt = VolumeAlarm.Never;
        }

        if (_waiting.Count > 0 && _wanted > _askedToRecord && (isLate || !_syncs.IsPossible))
        {
            Ask(_wanted);
        }
    }

    /// <summary>A replica has synced its image.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="through">The sequence.</param>
    public void OnSynced(int replica, ulong through)
    {
        _syncs.OnSynced(replica, through);
        OnCommitted();
    }

    /// <summary>Advances C if more is now durable on a quorum.</summary>
    public void Commit()
    {
        if (_replicas.Commit())
        {
            OnCommitted();
        }
    }

    /// <summary>More is durable than before: flushes may be complete.</summary>
    public void OnCommitted()
    {
        while (_waiting.TryPeek(out WaitingFlush flush))
        {
            if (_requests.TryFind(flush.Id, out int slot))
            {
                if (flush.Through > Safe)
                {
                    WatchForLateReplica();
                    return;
                }

                _requests.Answer(slot, BlockStatus.Ok);
            }

            _ = _waiting.Dequeue();
            if (_alarm.SyncLateAt != VolumeAlarm.Never)
            {
                _syncs.OnPrompt();
                _alarm.SyncLateAt = VolumeAlarm.Never;
            }
        }
    }

    // The last replica gets as long again as the first W took, which is about what their records would cost.
    // That time may be over when the flush arrives, if the syncs went out with its write.
    private void WatchForLateReplica()
    {
        WaitingFlush oldest = _waiting.Peek();
        if (_alarm.SyncLateAt == VolumeAlarm.Never && oldest.Through > _askedToRecord &&
            _syncs.IsOnQuorum(oldest.Through))
        {
            long took = _syncs.AnsweredAt - oldest.AskedAt;
            _alarm.SyncLateAt = Math.Max(_clock.Now, _syncs.AnsweredAt + took);
        }
    }

    private readonly record struct WaitingFlush(ulong Id, ulong Through, long AskedAt);
}
