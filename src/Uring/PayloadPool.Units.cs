using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>
/// The memory behind the units. The first units are the pool's own arena; the others are borrowed from the
/// stock while a block of them is rented.
/// </content>
public sealed partial class PayloadPool
{
    private static readonly TimeSpan s_keepsBorrowed = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan s_asksAgain = TimeSpan.FromMilliseconds(1);

    private readonly int _ownUnits;
    private readonly Loans? _loans;
    private readonly BufferTable? _table;
    private IoBuffer[] _units; // Empty where a unit has no memory now.
    private int _unitCount; // The tables may be longer.
    private MemoryMapping? _arena;
    private bool _isRegistered;
    private ushort _tableIndex;
    private bool _isDisposed;

    /// <summary>Creates a pool that owns all its memory.</summary>
    /// <param name="arenaBytes">Size, rounded up to whole largest blocks; at most 1 GiB.</param>
    /// <param name="table">
    /// The loop's table, where the arena is registered; null leaves it unregistered.
    /// </param>
    public PayloadPool(long arenaBytes, BufferTable? table) : this(arenaBytes)
    {
        (_table, _ownUnits) = (table, _units.Length);
        MakeArena();
    }

    /// <summary>Creates a pool that borrows.</summary>
    /// <param name="sureUnits">While it has fewer units, it asks the kernel if the stock is empty.</param>
    internal PayloadPool(long capacityBytes, Loop loop, SharedBufferPool stock, int ownUnits, int sureUnits)
        : this(capacityBytes)
    {
        (_table, _ownUnits) = (loop.Buffers, ownUnits);
        _loans = new Loans(stock, loop, new LoopTimer(OnTimer), sureUnits)
        {
            Units = new PayloadUnit?[_units.Length],
        };
        if (ownUnits > 0)
        {
            MakeArena();
            stock.KeepReserve();
        }
    }

    /// <summary>0, or −errno when the arena could not be locked (it works, but may be paged out).</summary>
    public int LockResult { get; private set; }

    /// <summary>Largest blocks that may be rented beyond the capacity.</summary>
    public int ExtraUnits { get; private set; }

    /// <summary>
    /// Creates a pool that is sure of one largest block and borrows the rest from the process's stock. While
    /// the stock is empty, requests take turns in that block, whatever other pools hold.
    /// </summary>
    /// <param name="capacityBytes">The most that may be rented at once; at most 1 GiB.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    /// <param name="isLazy">
    /// Whether it borrows that block too, and asks the kernel for it if the stock is empty. Otherwise it owns
    /// the block.
    /// </param>
    public static PayloadPool ForWrites(long capacityBytes, Loop loop, bool isLazy = false) =>
        new(capacityBytes, loop, SharedBufferPool.OfProcess, ownUnits: isLazy ? 0 : 1, sureUnits: 1);

    /// <summary>
    /// Creates a pool that borrows all its memory, for callers that count on its capacity: if the stock is
    /// empty, it asks the kernel itself.
    /// </summary>
    /// <param name="capacityBytes">The most that may be rented at once; at most 1 GiB.</param>
    /// <param name="loop">The loop; the caller is its thread.</param>
    public static PayloadPool ForReplies(long capacityBytes, Loop loop) =>
        new(capacityBytes, loop, SharedBufferPool.OfProcess, ownUnits: 0, sureUnits: int.MaxValue);

    /// <summary>Changes <see cref="ExtraUnits"/>. Blocks that are rented already stay so.</summary>
    /// <param name="units">How many more; negative for fewer. The sum is at most 1024.</param>
    /// <exception cref="InvalidOperationException">The pool does not borrow.</exception>
    public void Extend(int units)
    {
        if (_loans is null)
        {
            throw new InvalidOperationException("a pool that owns all its memory cannot be extended");
        }

        ExtraUnits += units;
        NotifyWaiters();
    }

    /// <summary>Frees the tables of a pool that has no memory now, until the next rent.</summary>
    public void Trim()
    {
        if (_ownUnits == 0 && FreeBytes == CapacityBytes && _order.Length > 0 && !_loans!.Timer.IsScheduled)
        {
            MakeTables(0);
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _isDisposed = true;
        FreeArena();
        if (_loans is { } loans)
        {
            loans.Timer.Cancel();
            _ = ReturnFreeUnits(loans);

            // The kernel may still write to a block that is rented, so no other volume may get its unit.
            Array.Clear(loans.Units);
            Array.Clear(_units);
        }
    }

    // One at a time, and only when no other is free, so that the units with memory stay the first.
    private bool TryAddUnit()
    {
        if (_unitCount >= CapacityBytes / MaxBlockBytes + ExtraUnits)
        {
            return false;
        }

        if (_unitCount == _units.Length)
        {
            _loans!.Units = [.. _loans.Units, .. new PayloadUnit?[_unitCount]];
            Array.Resize(ref _units, 2 * _unitCount);
            Array.Resize(ref _next, PageCount);
            Array.Resize(ref _previous, PageCount);
            Array.Resize(ref _order, PageCount);
            Array.Resize(ref _isFree, PageCount);
            Array.Resize(ref _shares, PageCount);
            _order.AsSpan(PageCount / 2).Fill(None);
        }

        Push(_unitCount++ << MaxOrder, MaxOrder);
        return true;
    }

    private bool TryProvide(int unit)
    {
        ObjectDisposedException.ThrowIf(_isDisposed, this);
        Loans loans = _loans!;
        PayloadUnit? lent = loans.Stock.Lend();
        if (lent is null && _units.Count(static memory => memory.LengthBytes > 0) < loans.SureUnits)
        {
            try
            {
                lent = loans.Stock.Make();
            }
            catch (SystemCallException) when (loans.MayWait)
            {
                // The timer asks again.
            }
        }

        if (loans.MayWait)
        {
            loans.Stock.KeepReserve();
        }

        if (lent is null ? !loans.IsRefused : !loans.Timer.IsScheduled)
        {
            loans.IsRefused = lent is null;
            loans.Loop.Schedule(loans.Timer, lent is null ? s_asksAgain : s_keepsBorrowed);
        }

        if (lent is null)
        {
            return false;
        }

        // Only the reserve is registered. Kernels before 6.13 keep what is removed from a table until all
        // older operations end, and a device's fetches may wait for ever.
        loans.Units[unit] = lent;
        IoBuffer memory = lent.Memory.InUnit(unit);
        _units[unit] = lent.IsOfReserve && _table!.RegisterForGood(lent.Mapping) is { } index
            ? memory.WithTableIndex(index) : memory;
        return true;
    }

    private void OnTimer()
    {
        Loans loans = _loans!;
        loans.IsRefused = false;
        NotifyWaiters();
        if (ReturnFreeUnits(loans) > 0 && !loans.Timer.IsScheduled)
        {
            loans.Loop.Schedule(loans.Timer, s_keepsBorrowed);
        }
    }

    // Returns the number of units that stay borrowed.
    private int ReturnFreeUnits(Loans loans)
    {
        int kept = 0;
        for (int unit = 0; unit < _order.Length >> MaxOrder; unit++)
        {
            int page = unit << MaxOrder;
            if (!_isFree[page] || _order[page] != MaxOrder)
            {
                kept += loans.Units[unit] is null ? 0 : 1;
            }
            else if (unit < _ownUnits)
            {
                // A rent tries only the first free unit, so those with memory must come first.
                Unlink(page, MaxOrder);
                Push(page, MaxOrder);
            }
            else if (loans.Units[unit] is { } lent)
            {
                (_units[unit], loans.Units[unit]) = (default, null);
                loans.Stock.Return(lent);
            }
        }

        return kept;
    }

    private void MakeArena()
    {
        MakeTables(PageCount);
        _arena = MemoryMapping.Allocate((long)_ownUnits * MaxBlockBytes, populate: true);
        LockResult = _arena.Lock();
        Register(_arena);
    }

    private void Register(MemoryMapping arena)
    {
        _isRegistered = _table is not null && _table.TryRegister(arena, out _tableIndex);
        for (int unit = 0; unit < _ownUnits; unit++)
        {
            IoBuffer memory = arena.Slice((long)unit * MaxBlockBytes, MaxBlockBytes).InUnit(unit);
            _units[unit] = _isRegistered ? memory.WithTableIndex(_tableIndex) : memory;
        }
    }

    private void FreeArena()
    {
        if (_isRegistered)
        {
            _isRegistered = false;
            _ = _table!.Clear(_tableIndex);
            _table.Return(_tableIndex);
        }

        Array.Clear(_units, 0, _ownUnits);
        _arena?.Dispose();
        _arena = null;
    }

    /// <summary>What a pool has borrowed, by unit, and the timer that returns it or asks again.</summary>
    private sealed record Loans(SharedBufferPool Stock, Loop Loop, LoopTimer Timer, int SureUnits)
    {
        public required PayloadUnit?[] Units { get; set; }

        public bool IsRefused { get; set; }

        /// <summary>Whether it is for writes, which can wait, and for which a reserve is kept.</summary>
        public bool MayWait => SureUnits < int.MaxValue;
    }
}
