namespace Ublk.Replication.State;

/// <summary>
/// Keeps what each replica has in flight within the window's limits, however far the window has grown. The
/// rest is its backlog, which waits at the writer (docs/internals/replication.md, rule 28).
/// </summary>
internal sealed class FlowControl(WriteWindow window, ReplicaTable replicas, IVolumeEffects effects)
{
    private readonly ulong[] _firstUnanswered = new ulong[ReplicaMask.Places];
    private readonly ulong[] _lastSent = new ulong[ReplicaMask.Places];
    private ReplicaMask _held;

    /// <summary>The replicas of the stream that have a backlog.</summary>
    public ReplicaMask Backlogged => _held & replicas.InStream;

    /// <summary>A replica enters the stream, in a session that has had no operation yet.</summary>
    public void Enter(int place)
    {
        _held = _held.Without(place);
        _firstUnanswered[place] = 0;
    }

    /// <summary>Sends a replica its next operation, or adds that to its backlog.</summary>
    public void Send(int place, in WindowOperation operation)
    {
        ulong sequence = operation.Sequence;
        if (!_held.Has(place) && !window.Fits(window.Base, sequence) &&
            !window.Fits(FirstUnanswered(place), sequence))
        {
            _held = _held.With(place);
            _lastSent[place] = sequence - 1;
            effects.HoldAbove(place, sequence - 1);
        }

        effects.SendOperation(place, operation, replicas.Committed);
    }

    /// <summary>A replica has answered an operation, so more of its backlog may leave.</summary>
    public void OnAnswered(int place)
    {
        if (!_held.Has(place))
        {
            return;
        }

        // It may have answered operations from its former session that this one has not sent yet.
        ulong first = FirstUnanswered(place), last = Math.Max(_lastSent[place], first - 1);
        while (last + 1 < window.Next && window.Fits(first, last + 1))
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
