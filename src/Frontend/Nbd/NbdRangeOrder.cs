namespace Ublk.Frontend.Nbd;

/// <summary>Starts the requests that had to wait in a <see cref="NbdRangeOrder"/>.</summary>
internal interface INbdTicketOwner
{
    /// <summary>The request may start now.</summary>
    /// <param name="slot">The number in its ticket.</param>
    void OnTurn(int slot);
}

/// <summary>The blocks that a request uses.</summary>
/// <param name="StartBytes">Start of the first block.</param>
/// <param name="EndBytes">End of the last block.</param>
/// <param name="Changes">Whether it changes them.</param>
/// <param name="IsExclusive">Whether other requests must come wholly before or after it.</param>
internal readonly record struct NbdRange(long StartBytes, long EndBytes, bool Changes, bool IsExclusive)
{
    public bool ConflictsWith(in NbdRange other) => (IsExclusive || other.IsExclusive) &&
        (Changes || other.Changes) && StartBytes < other.EndBytes && other.StartBytes < EndBytes;
}

/// <summary>A request's place in a <see cref="NbdRangeOrder"/>; reused by each request of a slot.</summary>
internal sealed class NbdTicket
{
    public NbdTicket(INbdTicketOwner owner, int slot)
    {
        Owner = owner;
        Slot = slot;
        Node = new LinkedListNode<NbdTicket>(this);
    }

    public INbdTicketOwner Owner { get; }

    public int Slot { get; }

    public LinkedListNode<NbdTicket> Node { get; }

    public NbdRange Range { get; set; }

    /// <summary>Earlier requests that it still waits for.</summary>
    public int ConflictCount { get; set; }
}

/// <summary>
/// Runs conflicting requests in the order of their arrival. A write to part of a block reads the block and
/// writes it back, which would undo any write in between. While no exclusive request is here, no ranges are
/// compared and nothing waits. A request must have its payload memory before it enters, because those behind
/// it may hold all the rest. Used on the target's loop.
/// </summary>
internal sealed class NbdRangeOrder
{
    private readonly LinkedList<NbdTicket> _entered = new();
    private readonly Queue<NbdTicket> _ready = new();
    private int _exclusiveCount;
    private int _waitingCount;
    private bool _isStarting;

    /// <summary>Adds a request, and returns whether it may start. If not, its owner is told later.</summary>
    public bool Enter(NbdTicket ticket, in NbdRange range)
    {
        ticket.Range = range;
        _exclusiveCount += range.IsExclusive ? 1 : 0;
        if (_exclusiveCount > 0)
        {
            foreach (NbdTicket earlier in _entered)
            {
                ticket.ConflictCount += earlier.Range.ConflictsWith(range) ? 1 : 0;
            }

            _waitingCount += ticket.ConflictCount > 0 ? 1 : 0;
        }

        _entered.AddLast(ticket.Node);
        return ticket.ConflictCount == 0;
    }

    /// <summary>Removes a finished request. Those that waited for it may start inside this call.</summary>
    public void Leave(NbdTicket ticket)
    {
        for (var later = ticket.Node.Next; _waitingCount > 0 && later is not null; later = later.Next)
        {
            if (later.Value.Range.ConflictsWith(ticket.Range) && --later.Value.ConflictCount == 0)
            {
                _waitingCount--;
                _ready.Enqueue(later.Value);
            }
        }

        _entered.Remove(ticket.Node);
        _exclusiveCount -= ticket.Range.IsExclusive ? 1 : 0;

        // A request may finish while it is started. The outer call then continues, which avoids recursion.
        while (!_isStarting && _ready.TryDequeue(out NbdTicket? next))
        {
            _isStarting = true;
            next.Owner.OnTurn(next.Slot);
            _isStarting = false;
        }
    }
}
