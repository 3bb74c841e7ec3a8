namespace Ublk.Replication.State;

/// <summary>The operations in the window that a write quorum has, but one replica has not answered.</summary>
internal struct ReplicaLag
{
    private ulong _goal;
    private long _deadline;

    /// <summary>Bytes of payload.</summary>
    public long Bytes;

    /// <summary>Operations.</summary>
    public int Operations;

    /// <summary>The last operation for which its disk had no room; 0 for none.</summary>
    public ulong OutOfRoomAt;

    /// <summary>When it last answered an operation.</summary>
    public long AnsweredAt;

    /// <summary>An operation has its quorum, but not this replica's answer.</summary>
    /// <param name="bytes">Its payload.</param>
    public void Add(int bytes)
    {
        Bytes += bytes;
        Operations++;
    }

    /// <summary>The answer has come.</summary>
    /// <param name="bytes">The operation's payload.</param>
    public void Remove(int bytes)
    {
        Bytes -= bytes;
        Operations--;
    }

    /// <summary>Whether it has answered nothing for too long, although it had something to answer.</summary>
    public readonly bool IsSilent(WriteWindow window, long silenceLimit, long now) =>
        now - Math.Max(AnsweredAt, window[window.Base].SequencedAt) > silenceLimit;

    /// <summary>
    /// Whether the host may wait for this replica, which alone keeps the window full. It may take 1.5 times
    /// as long as the others did for the window's current content. So a replica that is slightly or briefly
    /// slower sets the pace and stays in sync; a stalled or much slower one leaves the stream.
    /// </summary>
    /// <param name="silenceLimit">A replica that is silent for longer counts as stalled; in ticks.</param>
    public bool KeepsPace(WriteWindow window, long silenceLimit, long now)
    {
        if (IsSilent(window, silenceLimit, now))
        {
            return false;
        }

        if (window.Base > _goal)
        {
            _goal = window.Next - 1;
            _deadline = now + (now - window[window.Base].SequencedAt) / 2 * 3;
        }

        return now <= _deadline;
    }
}
