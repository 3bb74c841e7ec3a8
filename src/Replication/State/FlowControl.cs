namespace Ublk.Replication.State;

/// <summary>
/// Keeps what each replica has in flight within the window's limits, however far the window has grown. The
/// rest is its backlog, which waits at the writer (docs/internals/replication.md, rule 28). What a
/// replica has missed in a pause leaves at twice its first pace, because a burst would delay the host.
/// </summary>
internal sealed class FlowControl(
    VolumeOptions options, WriteWindow window, ReplicaTable replicas, VolumeClock clock,
    IVolumeEffects effects)
{
    private readonly ulong[] _firstUnanswered = new ulong[ReplicaMask.Places];
    private readonly ulong[] _lastSent = new ulong[ReplicaMask.Places];
    private readonly (long BeganAt, long? EndedAt)?[] _pauses = new (long, long?)?[ReplicaMask.Places];
    private ReplicaMask _held;

    /// <summary>The replicas of the stream that have a backlog.</summary>
    public ReplicaMask Backlogged => _held & replicas.InStream;

    /// <summary>Whether the host's next write waits for space in the window.</summary>
    public bool IsWindowFull { get; set; }

    /// <summary>A replica enters the stream, in a session that has had no operation yet.</summary>
    public void Enter(int place)
    {
        _held = _held.Without(place);
        _firstUnanswered[place] = 0;
    }

    /// <summary>Sends a replica its next operation, or adds that to its backlog.</summary>
    /// <param name="hasPaused">Whether it has stopped answering what the others have applied.</param>
    public void Send(int place, in WindowOperation operation, bool hasPaused = false)
    {
        ulong sequence = operation.Sequence;
        if (!_held.Has(place) && (hasPaused ||
            (!window.Fits(window.Base, sequence) && !window.Fits(FirstUnanswered(place), sequence))))
        {
            _held = _held.With(place);
            _lastSent[place] = sequence - 1;
            _pauses[place] = hasPaused ? (clock.Now, null) : null;
            effects.HoldAbove(place, sequence - 1);
        }

        effects.SendOperation(place, operation, replicas.Committed);
        if (_held.Has(place) && _pauses[place] is { EndedAt: not null })
        {
            Release(place);
        }
    }

    /// <summary>A replica has answered an operation, so more of its backlog may leave.</summary>
    public void OnAnswered(int place)
    {
        if (!_held.Has(place))
        {
            return;
        }

        // If no write gets its quorum, or the window is full, the host may be waiting for this replica.
        long writtenAt = window[Math.Min(window.FirstOpen, window.Next - 1)].SequencedAt;
        bool isHostBusy = clock.Now - writtenAt < options.PauseLimit && !IsWindowFull;
        _pauses[place] =
            isHostBusy && _pauses[place] is var (beganAt, endedAt) ? (beganAt, endedAt ?? clock.Now) : null;
        Release(place);
    }

    /// <summary>Sends a replica its whole backlog, unless that is more than it accepts.</summary>
    public bool TrySendAll(int place)
    {
        if (!window.Fits(FirstUnanswered(place), window.Next - 1))
        {
            return false;
        }

        _pauses[place] = null;
        Release(place);
        return true;
    }

    private void Release(int place)
    {
        long dueAt =
            _pauses[place] is (long beganAt, long endedAt) ? beganAt + 2 * (clock.Now - endedAt) : clock.Now;

        // It may have answered operations from its former session that this one has not sent yet.
        ulong first = FirstUnanswered(place), last = Math.Max(_lastSent[place], first - 1);

        // One operation is always in flight, so the pace needs no timer.
        while (last + 1 < window.Next && window.Fits(first, last + 1) &&
            (last < first || window[last + 1].SequencedAt <= dueAt))
        {
            last++;
        }

        _lastSent[place] = last;
        _held = _held.Set(place, last + 1 < window.Next);
        effects.HoldAbove(place, _held.Has(place) ? last : ulong.MaxValue);
    }

    private ulong FirstUnanswered(int place)
    {
        ulong first = Math.Max(_firstUnanswered[place], window.Base);
        while (first < window.Next && window[first].AnsweredBy.Has(place))
        {
            first++;
        }

        _firstUnanswered[place] = first;
        return first;
    }
}
