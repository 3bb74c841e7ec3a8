namespace Ublk.Replication.Pacing;

/// <summary>
/// The bulk writes that another node sends to a replica here, and the pieces of its resyncs. The replica does
/// not hold them back, because it would then fall out of the stream. It tells their writer to, for all
/// replicas alike.
/// </summary>
internal sealed class IncomingBulk(Contention contention)
{
    private ulong _through;
    private long _delays;
    private long _networkDelays;

    /// <summary>A write arrives.</summary>
    /// <param name="lengthBytes">Its payload.</param>
    /// <param name="applied">The replica's A.</param>
    public void OnWrite(ulong sequence, int lengthBytes, ulong applied)
    {
        if (!Contention.IsBulk(lengthBytes, others: (long)(sequence - applied) - 1))
        {
            return;
        }

        if (_through == 0)
        {
            contention.BeginBulk();
        }

        _through = sequence;
    }

    /// <summary>The replica has applied a write.</summary>
    /// <returns>The pause to tell the writer; 0 for none.</returns>
    public long OnApplied(ulong applied, long now)
    {
        if (_through == 0)
        {
            return 0;
        }

        if (applied >= _through)
        {
            End();
        }

        return NewPause(contention, ref _delays, now);
    }

    /// <summary>The replica sends or has received a piece of a resync.</summary>
    /// <returns>The pause to tell the writer; 0 for none.</returns>
    public long OnPiece(long now)
    {
        contention.Network?.OnTransfer(now);
        return contention.Network is { } network ? NewPause(network, ref _networkDelays, now) : 0;
    }

    /// <summary>No bulk write is in flight any more, or the session has ended.</summary>
    public void End()
    {
        if (_through != 0)
        {
            _through = 0;
            contention.EndBulk();
        }
    }

    private static long NewPause(Contention of, ref long toldDelays, long now)
    {
        long told = toldDelays;
        toldDelays = of.Delays;
        return toldDelays == told ? 0 : Math.Max(0, of.PausedUntil - now);
    }
}
