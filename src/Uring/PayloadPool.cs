using System.Numerics;

namespace Ublk.Uring;

/// <summary>Waits for memory of a pool.</summary>
public interface IPayloadWaiter
{
    /// <summary>Called when memory was freed. Returns whether the waiter now has all that it needs.</summary>
    bool TryContinue();
}

/// <summary>
/// Payload memory: locked units of 1 MiB, split into blocks of 4 KiB to 1 MiB by a buddy allocator, so that
/// any mix of sizes is served from contiguous memory without an allocation. Callers that get no block wait in
/// FIFO order. A block may have several holders, each of which returns it once. Owned by the loop's thread.
/// </summary>
public sealed partial class PayloadPool : IDisposable
{
    /// <summary>Smallest block: a page.</summary>
    public const int MinBlockBytes = 4096;

    /// <summary>Largest block, and the unit the pool is made of.</summary>
    public const int MaxBlockBytes = 1 << MaxOrder << 12;

    private const int MaxOrder = 8;
    private const int None = -1;

    private readonly int[] _heads = new int[MaxOrder + 1];
    private readonly Queue<IPayloadWaiter> _waiters = new(64);
    private bool _isNotifying;

    // Empty in a pool that is not used: a node may have thousands of those.
    private int[] _next = [];
    private int[] _previous = [];
    private sbyte[] _order = [];
    private bool[] _isFree = [];
    private ushort[] _shares = [];

    private PayloadPool(long arenaBytes)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(arenaBytes, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(arenaBytes, BufferTable.MaxRegisteredBytes);
        int units = (int)((arenaBytes + MaxBlockBytes - 1) / MaxBlockBytes);
        CapacityBytes = (long)units * MaxBlockBytes;
        _units = new IoBuffer[units];
        Array.Fill(_heads, None);
        FreeBytes = CapacityBytes;
    }

    /// <summary>
    /// Asked before waiters continue. If it returns true they stay, and it must call <see cref="LookAgain"/>.
    /// </summary>
    public Predicate<PayloadPool>? Postpones { get; set; }

    /// <summary>The most bytes that can be rented at once, without <see cref="ExtraUnits"/>.</summary>
    public long CapacityBytes { get; }

    /// <summary>Bytes not rented; negative while more than the capacity is.</summary>
    public long FreeBytes { get; private set; }

    /// <summary>Takes a block; false when there is none, or when others wait already.</summary>
    /// <param name="lengthBytes">1 to 1 MiB; the buffer has exactly this length.</param>
    /// <param name="buffer">The block, not cleared.</param>
    public bool TryRent(int lengthBytes, out IoBuffer buffer)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(lengthBytes);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(lengthBytes, MaxBlockBytes);
        if (_order.Length == 0)
        {
            MakeTables(PageCount);
        }

        int order = OrderOf(lengthBytes);
        int found = order;
        while (found <= MaxOrder && _heads[found] == None)
        {
            found++;
        }

        if (found > MaxOrder && TryAddUnit())
        {
            found = MaxOrder;
        }

        bool isAllowed = FreeBytes + (long)ExtraUnits * MaxBlockBytes >= MinBlockBytes << order;
        if (found > MaxOrder || !isAllowed || (_waiters.Count > 0 && !_isNotifying) ||
            !HasMemory(_heads[found] >> MaxOrder))
        {
            buffer = default;
            return false;
        }

        int page = _heads[found];
        Unlink(page, found);
        while (found > order)
        {
            found--;
            Push(page + (1 << found), found);
        }

        _order[page] = (sbyte)order;
        FreeBytes -= (long)MinBlockBytes << order;
        buffer = _units[page >> MaxOrder].Slice((page & ((1 << MaxOrder) - 1)) * MinBlockBytes, lengthBytes);
        return true;
    }

    /// <summary>
    /// Adds a holder to a block. The block is free again when every holder has returned it; until then its
    /// bytes must not change.
    /// </summary>
    /// <param name="buffer">A rented block, from its beginning.</param>
    public void Share(in IoBuffer buffer) => _shares[RentedPageOf(buffer)]++;

    /// <summary>A part of a block. Sharing or returning it shares or returns the whole block.</summary>
    /// <param name="block">A rented block.</param>
    /// <param name="offsetBytes">Start of the part, a multiple of <see cref="MinBlockBytes"/>.</param>
    public static IoBuffer PartOf(in IoBuffer block, int offsetBytes, int lengthBytes) => offsetBytes == 0
        ? block.Slice(0, lengthBytes) : block.Slice(offsetBytes, lengthBytes).AsPart();

    /// <summary>Whether a buffer lies in this pool.</summary>
    /// <param name="buffer">Any buffer.</param>
    public bool Owns(in IoBuffer buffer) => buffer.IsMemory && buffer.Unit < _units.Length &&
        buffer.Address - _units[buffer.Unit].Address < (ulong)_units[buffer.Unit].LengthBytes;

    /// <summary>Returns a block; after its last holder, it becomes available to waiters.</summary>
    /// <param name="buffer">As rented; each holder may return it only once.</param>
    public void Return(in IoBuffer buffer) => ReturnPage(RentedPageOf(buffer));

    /// <summary>Blocks of the smallest size in the pool.</summary>
    internal int PageCount => _units.Length << MaxOrder;

    /// <summary>First page of a rented block.</summary>
    internal int RentedPageOf(in IoBuffer buffer)
    {
        int page = PageOf(buffer);

        // A block is aligned to its length, and only its first page has an order.
        while (buffer.IsPart && _order[page] == None)
        {
            page &= page - 1;
        }

        return _order[page] != None && !_isFree[page]
            ? page : throw new InvalidOperationException("payload block returned twice");
    }

    /// <summary>Gives a block back, by its first page.</summary>
    internal void ReturnPage(int page)
    {
        if (_shares[page] > 0)
        {
            _shares[page]--;
            return;
        }

        int order = _order[page];
        FreeBytes += (long)MinBlockBytes << order;
        _order[page] = None;
        while (order < MaxOrder)
        {
            int buddy = page ^ (1 << order);
            if (!_isFree[buddy] || _order[buddy] != order)
            {
                break;
            }

            Unlink(buddy, order);
            page = Math.Min(page, buddy);
            order++;
        }

        Push(page, order);
        NotifyWaiters();
    }

    /// <summary>Queues a waiter for memory.</summary>
    /// <param name="waiter">Called when memory comes back, until it has enough.</param>
    public void Wait(IPayloadWaiter waiter) => _waiters.Enqueue(waiter);

    /// <summary>
    /// Calls the waiters although no memory was freed: one of them gave up, and those behind it may need
    /// less.
    /// </summary>
    public void LookAgain() => NotifyWaiters();

    private static int OrderOf(int lengthBytes)
    {
        uint pages = ((uint)lengthBytes + MinBlockBytes - 1) / MinBlockBytes;
        return BitOperations.Log2(BitOperations.RoundUpToPowerOf2(pages));
    }

    // A waiter may return its block inside the callback. The while loop then continues, which avoids
    // recursion.
    private void NotifyWaiters()
    {
        if (_isNotifying || _waiters.Count == 0 || _isDisposed || Postpones?.Invoke(this) == true)
        {
            return;
        }

        _isNotifying = true;
        try
        {
            while (_waiters.Count > 0 && _waiters.Peek().TryContinue())
            {
                _waiters.Dequeue();
            }
        }
        finally
        {
            _isNotifying = false;
        }
    }

    private int PageOf(in IoBuffer buffer) => Owns(buffer) && buffer.Address % MinBlockBytes == 0
        ? (buffer.Unit << MaxOrder) + (int)((buffer.Address - _units[buffer.Unit].Address) / MinBlockBytes)
        : throw new ArgumentException("not a block of this pool", nameof(buffer));

    private void MakeTables(int pages)
    {
        (_next, _previous) = (new int[pages], new int[pages]);
        (_order, _isFree, _shares) = (new sbyte[pages], new bool[pages], new ushort[pages]);
        Array.Fill(_order, (sbyte)None);
        Array.Fill(_heads, None);
        _unitCount = pages >> MaxOrder;
        for (int unit = _unitCount - 1; unit >= 0; unit--)
        {
            Push(unit << MaxOrder, MaxOrder);
        }
    }

    private bool HasMemory(int unit) => _units[unit].LengthBytes > 0 || TryProvide(unit);

    private void Push(int page, int order)
    {
        int head = _heads[order];
        _next[page] = head;
        _previous[page] = None;
        if (head != None)
        {
            _previous[head] = page;
        }

        _heads[order] = page;
        _order[page] = (sbyte)order;
        _isFree[page] = true;
    }

    private void Unlink(int page, int order)
    {
        int next = _next[page];
        int previous = _previous[page];
        if (previous == None)
        {
            _heads[order] = next;
        }
        else
        {
            _next[previous] = next;
        }

        if (next != None)
        {
            _previous[next] = previous;
        }

        _isFree[page] = false;
        _order[page] = None;
    }
}
