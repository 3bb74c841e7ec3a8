namespace Ublk.Replication.Pacing;

/// <summary>
/// Holds back one replica's background reads and writes until it is their turn on the disk. To the replica
/// this is a slow disk. Only a disk operation holds a turn, so no disk waits for another. Used on one thread.
/// </summary>
/// <param name="start">Starts an operation, which must not end within the call.</param>
/// <typeparam name="T">An operation.</typeparam>
internal sealed class CopyQueue<T>(Contention disk, Action<T> start)
{
    /// <summary>The longest wait: a replica whose operations hang must not stop the other copies.</summary>
    internal const long MaxWaitNs = 5_000_000_000;

    private readonly Queue<(T Operation, long Ticket, long AddedAt)> _held = new();
    private int _tickets;

    /// <summary>Whether nothing is held back.</summary>
    public bool IsEmpty => _held.Count == 0;

    /// <summary>Puts an operation behind all others on the disk.</summary>
    public void Add(in T operation, long now)
    {
        _tickets++;
        _held.Enqueue((operation, disk.QueueCopy(), now));
    }

    /// <summary>Starts the operations whose turn has come.</summary>
    public void StartDue(long now)
    {
        while (_held.TryPeek(out (T Operation, long Ticket, long AddedAt) next) &&
            (disk.MayCopy(next.Ticket, now) || now - next.AddedAt >= MaxWaitNs))
        {
            start(_held.Dequeue().Operation);
        }
    }

    /// <summary>Starts all operations, because somebody may wait for them.</summary>
    public void StartAll()
    {
        while (!IsEmpty)
        {
            start(_held.Dequeue().Operation);
        }
    }

    /// <summary>An operation has ended.</summary>
    public void OnEnded() => Return(Math.Min(1, _tickets));

    /// <summary>Drops what is held back and returns all turns, also those of operations in flight.</summary>
    public void Close()
    {
        _held.Clear();
        Return(_tickets);
    }

    private void Return(int tickets)
    {
        _tickets -= tickets;
        disk.EndCopies(tickets);
    }
}
