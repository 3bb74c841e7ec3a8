using Ublk.Replication.State;

namespace Ublk.Replication.Replica;

/// <summary>
/// Serializes overlapping accesses to the image; all others run concurrently. Each entry has a slot and a
/// position in the order, and later entries on its range wait for it. No allocation after construction.
/// </summary>
internal sealed class RangeOrder(int slots)
{
    private const int None = -1;

    // Empty at rest: a node may have thousands of replicas.
    private RangeIndex? _ranges;
    private int[] _firstWaiter = [];
    private int[] _nextWaiter = [];
    private int[] _waitsFor = [];

    /// <summary>Number of entries.</summary>
    public int Count => _ranges?.Count ?? 0;

    /// <summary>Called with each slot that waited for a removed entry, so that it can retry.</summary>
    public required Action<int> OnTurn { get; init; }

    /// <summary>The position of a stream operation in the order.</summary>
    public static ulong PlaceOf(ulong sequence) => sequence << 1;

    /// <summary>The position of a read that sees a stream operation, but no later one.</summary>
    public static ulong PlaceBehind(ulong sequence) => PlaceOf(sequence) + 1;

    /// <summary>Adds an entry.</summary>
    /// <param name="place">Its position in the order.</param>
    /// <param name="offsetBytes">Start of its range.</param>
    public void Add(int slot, ulong place, long offsetBytes, long lengthBytes) =>
        (_ranges ?? Allocate()).Add(slot, place, offsetBytes, lengthBytes);

    /// <summary>Whether an earlier entry overlaps a range.</summary>
    /// <param name="before">Only entries with a lower position count.</param>
    /// <param name="offsetBytes">Start of the range.</param>
    public bool HasEarlier(ulong before, long offsetBytes, long lengthBytes) =>
        _ranges is not null && _ranges.TryFindOverlap(offsetBytes, lengthBytes, before, out _);

    /// <summary>Queues a slot behind the latest earlier entry on a range, if there is one.</summary>
    /// <param name="slot">The slot that would wait.</param>
    /// <param name="before">Only entries with a lower position are waited for.</param>
    /// <param name="offsetBytes">Start of the range.</param>
    /// <returns>Whether it has to wait; its turn comes with the end of the one before.</returns>
    public bool TryWait(int slot, ulong before, long offsetBytes, long lengthBytes)
    {
        if (_ranges is null || !_ranges.TryFindOverlap(offsetBytes, lengthBytes, before, out int earlier))
        {
            return false;
        }

        _nextWaiter[slot] = _firstWaiter[earlier];
        _firstWaiter[earlier] = slot;
        _waitsFor[slot] = earlier;
        return true;
    }

    /// <summary>Removes an entry that is done, or dropped while waiting, and wakes its waiters.</summary>
    public void Remove(int slot)
    {
        _ranges!.Remove(slot);
        LeaveLine(slot);
        while (_firstWaiter[slot] is var waiter && waiter != None)
        {
            LeaveLine(waiter);
            OnTurn(waiter);
        }
    }

    /// <summary>Frees its tables if they are empty.</summary>
    public void Trim()
    {
        if (_ranges is { Count: 0 })
        {
            (_ranges, _firstWaiter, _nextWaiter, _waitsFor) = (null, [], [], []);
        }
    }

    private RangeIndex Allocate()
    {
        (_firstWaiter, _nextWaiter, _waitsFor) = (new int[slots], new int[slots], new int[slots]);
        Array.Fill(_firstWaiter, None);
        Array.Fill(_waitsFor, None);
        return _ranges = new RangeIndex(slots);
    }

    // A dropped entry's slot may be reused while the entries before it are still in flight.
    private void LeaveLine(int slot)
    {
        int earlier = _waitsFor[slot];
        if (earlier == None)
        {
            return;
        }

        ref int link = ref _firstWaiter[earlier];
        while (link != slot)
        {
            link = ref _nextWaiter[link];
        }

        link = _nextWaiter[slot];
        _waitsFor[slot] = None;
    }
}
