namespace Ublk.Replication.State;

/// <summary>
/// Lets the window exceed its limits, with borrowed memory, while a replica that the quorum does not need
/// pauses (docs/internals/replication.md, section 4.8). It shrinks while that replica works, so one that is
/// always slower keeps no backlog, and its next pause finds the memory free.
/// </summary>
internal sealed class WindowGrowth(
    VolumeOptions options, WriteWindow window, ReplicaTable replicas, VolumeClock clock, VolumeAlarm alarm,
    IVolumeEffects effects)
{
    /// <summary>How long the tables of a backlog are kept for the next one, in ticks.</summary>
    public const long KeepsTables = 10_000_000_000;

    // That is at most 2^18 operations, a quarter of the gap between epochs (rule 3).
    private const long MaxBorrowedBytes = 1L << 30;

    private long _ownBytes;
    private long _borrowedBytes;
    private long _begunAt;
    private long _grownAt;
    private long _movedAt;

    /// <summary>Whether the window has borrowed memory.</summary>
    public bool IsGrown => _borrowedBytes > 0;

    /// <summary>Whether it has grown, and its oldest operation is too old to let it grow further.</summary>
    public bool IsOverdue => IsGrown && Age >= options.BacklogLimit;

    /// <summary>
    /// Whether the time is up, and the slowest replica has taken more than 1.5 times as long as the others
    /// since the growth began. The host then need not wait to find that out.
    /// </summary>
    public bool IsInVain => IsOverdue && Age > (clock.Now - _begunAt) / 3;

    /// <summary>The replicas that keep the oldest operation, and that the quorum can do without.</summary>
    public ReplicaMask Spare
    {
        get
        {
            ReplicaMask spare = default;
            foreach (int place in replicas.InStream.Outside(window[window.Base].AnsweredBy))
            {
                ReplicaMask others = replicas.Useful.Outside(spare.With(place));
                spare = spare.Set(place, replicas.Configuration.HasWriteQuorum(others));
            }

            return spare;
        }
    }

    private long OldestAt => window[window.Base].SequencedAt;

    private long Age => clock.Now - OldestAt;

    private bool MayGrow => Age < options.BacklogLimit && window[window.Base].IsAcknowledged &&
        !window[window.Base].AnsweredBy.HasAll(replicas.InStream);

    // The surplus lets the host go on while a replica that has resumed gets up to speed.
    private long WantedBytes => window.MemoryBytes / 2 * 3 - _ownBytes;

    /// <summary>Whether an operation fits, after growing if a replica has paused.</summary>
    public bool TryFit(in WindowOperation wanted)
    {
        bool isTight = IsGrown
            ? (window.MemoryBytes + wanted.MemoryBytes) / 4 * 5 > _ownBytes + _borrowedBytes
            : !window.HasRoom(wanted.PayloadBytes);
        if (!isTight || !MayGrow)
        {
            return Fits(wanted);
        }

        long pausedAt = Math.Max(_movedAt, OldestAt) + options.PauseLimit;
        if (clock.Now >= pausedAt)
        {
            return TryGrow(wanted);
        }

        if (alarm.PausedAt == VolumeAlarm.Never)
        {
            alarm.PausedAt = pausedAt;
        }

        return Fits(wanted);
    }

    /// <summary>Grows as far as time and the node allow, and returns whether an operation fits.</summary>
    public bool TryGrow(in WindowOperation wanted)
    {
        if (MayGrow)
        {
            if (!IsGrown)
            {
                (_ownBytes, _begunAt) = (window.MemoryBytes, OldestAt);
            }

            _grownAt = clock.Now;
            Borrow(WantedBytes + wanted.MemoryBytes);
        }

        return Fits(wanted);
    }

    /// <summary>An operation has left the window. The host may use three quarters of its memory.</summary>
    public void OnDropped(int memoryBytes)
    {
        _movedAt = clock.Now;
        if (IsGrown)
        {
            Borrow(Math.Min(_borrowedBytes - memoryBytes / 4, WantedBytes));
        }
    }

    /// <summary>Returns whether the alarm was for a pause, so that held requests may fit now.</summary>
    public bool TryTakeAlarm()
    {
        if (clock.Now < alarm.PausedAt)
        {
            return false;
        }

        alarm.PausedAt = VolumeAlarm.Never;
        return true;
    }

    /// <summary>Gives back what has not been needed for a while.</summary>
    public void Trim()
    {
        if (IsOverdue && window.Fits(window.Base, window.Next - 1))
        {
            Borrow(0);
        }

        if (clock.Now - _grownAt > KeepsTables)
        {
            window.Trim();
        }
    }

    private bool Fits(in WindowOperation wanted) => window.HasRoom(wanted.PayloadBytes) ||
        (IsGrown && window.MemoryBytes + wanted.MemoryBytes <= _ownBytes + _borrowedBytes &&
            window.CanOpen(wanted.PayloadBytes));

    private void Borrow(long bytes) =>
        _borrowedBytes = effects.Borrow(Math.Clamp(bytes, 0, MaxBorrowedBytes));
}
