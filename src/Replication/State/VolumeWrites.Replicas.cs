namespace Ublk.Replication.State;

/// <content>Replicas that follow the stream, leave it, and come back.</content>
internal sealed partial class VolumeWrites
{
    /// <summary>A replica follows the stream from a sequence on.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="applied">The A that it reports; it is sent only later operations.</param>
    /// <param name="isCurrent">None of it is stale.</param>
    public void Enter(int replica, ulong applied, bool isCurrent)
    {
        _lags[replica] = new ReplicaLag { AnsweredAt = _clock.Now };
        _kept = _kept.Without(replica);
        _replicas.Move(replica, LinkStage.InStream, isCurrent);
        _replicas.Rewind(replica, applied);
        Flow.Enter(replica);

        // What it says now replaces what it said before: an answer it has forgotten no longer counts.
        for (ulong sequence = Window.Base; sequence < Window.Next; sequence++)
        {
            ref WindowOperation operation = ref Window[sequence];
            bool hasIt = sequence <= applied;
            operation.AnsweredBy = operation.AnsweredBy.Set(replica, hasIt);
            if (!operation.IsAcknowledged)
            {
                operation.AppliedBy = operation.AppliedBy.Set(replica, hasIt && isCurrent);
            }
            else if (!hasIt)
            {
                _lags[replica].Add(operation.PayloadBytes);
            }

            if (!hasIt)
            {
                Flow.Send(replica, operation);
            }
        }

        _flushes.Repeat(Acknowledged);
        AcknowledgeAll();
        CountWhereWhole();
    }

    /// <summary>A replica of the stream counts from now on, also for what came with its resync.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="applied">Its A. It also has the operations that it answered, which now count.</param>
    public void BecomeCurrent(int replica, ulong applied)
    {
        _replicas.Move(replica, LinkStage.InStream, isCurrent: true);
        for (ulong sequence = Window.Base; sequence < Window.Next; sequence++)
        {
            ref WindowOperation operation = ref Window[sequence];
            bool hasIt = sequence <= applied || operation.AnsweredBy.Has(replica);
            operation.AppliedBy = operation.AppliedBy.Set(replica, hasIt);
        }

        AcknowledgeAll();
        CountWhereWhole();
    }

    /// <summary>
    /// The sequence before the first operation that a joining replica is sent; older ones come with the
    /// resync. It is sent every operation without a quorum, because a copy of one disk's result does not
    /// count as a second disk. The position is never below what the replica already has.
    /// </summary>
    /// <param name="common">The last sequence that it has, outside its missing regions.</param>
    public ulong PositionFor(ulong common)
    {
        ulong last = Window.Next - 1, first = Window.FirstOpen;
        return Math.Max(first - 1, Math.Min(common, last));
    }

    /// <summary>A replica no longer follows the stream.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="mayReturn">
    /// Whether the window keeps the replica's operations while it has room. A replica that was current and
    /// returns soon then follows the stream at once.
    /// </param>
    public void Leave(int replica, LinkStage stage, bool mayReturn = false)
    {
        _kept = _kept.Set(replica, mayReturn && (_replicas.Counting | _kept).Has(replica));
        Batching.EndRun();
        _replicas.Move(replica, stage, isCurrent: false);
        if (replica == Local)
        {
            AcknowledgeAll(); // Writes no longer wait for the local image.
        }

        CopyWhatIsWaitedFor();
        CountWhereWhole();
    }

    /// <summary>Goes on without the local replica if its disk hangs, and the others are enough.</summary>
    public void LeaveHungLocal()
    {
        if (!IsLocalWaitedFor)
        {
            return;
        }

        ulong oldest = PositionFor(0) + 1;
        long limit = _clock.Now - _options.LocalLimit;
        if (oldest < Window.Next &&
            Math.Max(Window[oldest].SequencedAt, _lags[Local].AnsweredAt) < limit &&
            _replicas.Configuration.HasWriteQuorum(
                Window[oldest].AppliedBy & _replicas.Counting.Without(Local)))
        {
            Leave(Local, LinkStage.Behind);
            _effects.LeaveStream(Local, LeaveReason.TooSlow);
        }
    }

    /// <summary>Keeps nothing for replicas that are gone.</summary>
    public void KeepNothing()
    {
        _kept = default;
        Pump();
    }

    /// <summary>
    /// Ends backlogs that stand still, even if no write waits. They hold the node's memory, and the reads and
    /// configurations behind them would wait for ever.
    /// </summary>
    public void EndStalledBacklogs()
    {
        foreach (int place in Flow.Backlogged)
        {
            if (_lags[place].IsSilent(Window, _options.SilenceLimit, _clock.Now) && !Flow.TrySendAll(place))
            {
                LeaveBehind(place);
            }
        }

        _kept = Growth.IsOverdue ? default : _kept;
        Growth.Trim();
    }

    // Less than that part of the window makes no burst that the host would notice.
    private bool HasPaused(int place) => _lags[place].Bytes >= Window.MaxBytes / 8 &&
        _replicas.Counting.Has(place) && _lags[place].IsSilent(Window, _options.PauseLimit, _clock.Now) &&
        !_lags[place].IsSilent(Window, _options.BacklogLimit, _clock.Now);

    private void LeaveBehind(int place)
    {
        _replicas.Move(place, LinkStage.Behind, isCurrent: false);
        _effects.LeaveStream(place, LeaveReason.TooSlow);
    }
}
