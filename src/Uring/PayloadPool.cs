using System.Numerics;
using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <summary>Waits for memory of a pool.</summary>
public interface IPayloadWaiter
{
    /// <summary>Called when memory was freed. Returns whether the waiter now has all that it needs.</summary>
    bool TryContinue();
}

/// <summary>
/// Payload memory: one locked, registered arena, split into blocks of 4 KiB to 1 MiB by a buddy allocator, so
/// that any mix of sizes is served from contiguous memory without an allocation. Callers that get no block
/// wait in FIFO order. A block may have several holders, each of which returns it once. The arena is
/// allocated at once or, in a lazy pool, from the first rent until <see cref="Trim"/>. Owned by the loop's
/// thread.
/// </summary>
public sealed class PayloadPool : IDisposable
{
    /// <summary>Smallest block: a page.</summary>
    public const int MinBlockBytes = 4096;

    /// <summary>Largest block, and the unit the arena is made of.</summary>
    public const int MaxBlockBytes = 1 << MaxOrder << 12;

    private const int MaxOrder = 8;
    private const int None = -1;

    private BufferTable? _table;
    private readonly bool _isLazy;
    private readonly int[] _next;
    private readonly int[] _previous;
    private readonly sbyte[] _order;
    private readonly bool[] _isFree;
    private readonly ushort[] _shares;
    private readonly int[] _heads = new int[MaxOrder + 1];
    private readonly Queue<IPayloadWaiter> _waiters = new(64);
    private MemoryMapping? _arena;
    private bool _isRegistered;
    private ushort _tableIndex;
    private bool _isDisposed;
    private bool _isNotifying;

    /// <summary>Creates a pool.</summary>
    /// <param name="arenaBytes">Size, rounded up to whole largest blocks; at most 1 GiB.</param>
    /// <param name="table">
    /// The loop's table, where the arena is registered; null leaves it unregistered.
    /// </param>
    /// <param name="isLazy">Whether the arena is allocated only when the first block is rented.</param>
    public PayloadPool(long arenaBytes, BufferTable? table, bool isLazy = false)
    {
        ArgumentOutOfRangeException.ThrowIfLessThan(arenaBytes, 1);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(arenaBytes, BufferTable.MaxRegisteredBytes);
        int units = (int)((arenaBytes + MaxBlockBytes - 1) / MaxBlockBytes);
        CapacityBytes = (long)units * MaxBlockBytes;
        _table = table;
        _isLazy = isLazy;
        int pages = (int)(CapacityBytes / MinBlockBytes);
        _next = new int[pages];
        _previous = new int[pages];
        _order = new sbyte[pages];
        _isFree = new bool[pages];
        _shares = new ushort[pages];
        Array.Fill(_order, (sbyte)None);
        Array.Fill(_heads, None);
        for (int unit = units - 1; unit >= 0; unit--)
        {
            Push(unit << MaxOrder, MaxOrder);
        }

        FreeBytes = CapacityBytes;
        if (!isLazy)
        {
            _arena = MakeArena();
        }
    }

    /// <summary>Size of the arena in bytes.</summary>
    public long CapacityBytes { get; }

    /// <summary>Bytes not rented.</summary>
    public long FreeBytes { get; private set; }

    /// <summary>0, or −errno when the arena could not be locked (it works, but may be paged out).</summary>
    public int LockResult { get; private set; }

    /// <summary>
    /// Attaches the pool to a loop. For a pool that was created without a table on another thread, because
    /// creation takes some milliseconds. Call on the loop's thread, before first use.
    /// </summary>
    /// <param name="table">The loop's table.</param>
    public void Join(BufferTable table)
    {
        _table = table;
        Register(_arena!);
    }

    /// <summary>Takes a block; false when there is none, or when others wait already.</summary>
    /// <param name="lengthBytes">1 to 1 MiB; the buffer has exactly this length.</param>
    /// <param name="buffer">The block, not cleared.</param>
    public bool TryRent(int lengthBytes, out IoBuffer buffer)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(lengthBytes);
        ArgumentOutOfRangeException.ThrowIfGreaterThan(lengthBytes, MaxBlockBytes);
        int order = OrderOf(lengthBytes);
        int found = order;
        while (found <= MaxOrder && _heads[found] == None)
        {
            found++;
        }

        if (found > MaxOrder || (_waiters.Count > 0 && !_isNotifying))
        {
            buffer = default;
            return false;
        }

        _arena ??= MakeArena();
        int page = _heads[found];
        Unlink(page, found);
        while (found > order)
        {
            found--;
            Push(page + (1 << found), found);
        }

        _order[page] = (sbyte)order;
        FreeBytes -= (long)MinBlockBytes << order;
        buffer = _arena.Slice((long)page * MinBlockBytes, lengthBytes);
        buffer = _isRegistered ? buffer.WithTableIndex(_tableIndex) : buffer;
        return true;
    }

    /// <summary>
    /// Adds a holder to a block. The block is free again when every holder has returned it; until then its
    /// bytes must not change.
    /// </summary>
    /// <param name="buffer">A rented block, from its beginning.</param>
    public void Share(in IoBuffer buffer) => _shares[RentedPageOf(buffer)]++;

    /// <summary>Whether a buffer lies in this pool.</summary>
    /// <param name="buffer">Any buffer.</param>
    public unsafe bool Owns(in IoBuffer buffer) => _arena is { } arena &&
        buffer.IsMemory && buffer.Address - (ulong)arena.Pointer < (ulong)CapacityBytes;

    /// <summary>Returns a block; after its last holder, it becomes available to waiters.</summary>
    /// <param name="buffer">As rented; each holder may return it only once.</param>
    public void Return(in IoBuffer buffer) => ReturnPage(RentedPageOf(buffer));

    /// <summary>Blocks of the smallest size in the arena.</summary>
    internal int PageCount => _order.Length;

    /// <summary>First page of a rented block.</summary>
    internal int RentedPageOf(in IoBuffer buffer)
    {
        int page = PageOf(buffer);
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

    /// <summary>Frees the arena of a lazy pool if no block is rented.</summary>
    public void Trim()
    {
        if (_isLazy && _arena is not null && FreeBytes == CapacityBytes)
        {
            FreeArena();
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _isDisposed = true;
        FreeArena();
    }

    private void FreeArena()
    {
        if (_isRegistered)
        {
            _isRegistered = false;
            _ = _table!.Clear(_tableIndex);
            _table.Return(_tableIndex);
        }

        _arena?.Dispose();
        _arena = null;
    }

    private MemoryMapping MakeArena()
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        MemoryMapping arena = MemoryMapping.Allocate(CapacityBytes, populate: true);
        LockResult = arena.Lock();
        Register(arena);
        return arena;
    }

    private void Register(MemoryMapping arena) =>
        _isRegistered = _table is not null && _table.TryRegister(arena, out _tableIndex);

    private static int OrderOf(int lengthBytes)
    {
        uint pages = ((uint)lengthBytes + MinBlockBytes - 1) / MinBlockBytes;
        return BitOperations.Log2(BitOperations.RoundUpToPowerOf2(pages));
    }

    // A waiter may return its block inside the callback. The while loop then continues, which avoids
    // recursion.
    private void NotifyWaiters()
    {
        if (_isNotifying)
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

    private unsafe int PageOf(in IoBuffer buffer)
    {
        long offset = _arena is { } arena ? (long)(buffer.Address - (ulong)arena.Pointer) : -1;
        return !buffer.IsMemory || offset < 0 || offset >= CapacityBytes || offset % MinBlockBytes != 0
            ? throw new ArgumentException("not a block of this pool", nameof(buffer))
            : (int)(offset / MinBlockBytes);
    }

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
