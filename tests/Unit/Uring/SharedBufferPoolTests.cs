using System.Collections.Concurrent;
using Ublk.Replication.Runtime;
using Ublk.Uring;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Uring;

/// <summary>Pools that borrow from one stock, also while the kernel has no memory to give.</summary>
public sealed class SharedBufferPoolTests : IDisposable
{
    private const int MiB = 1 << 20, Reserve = SharedBufferPool.ReserveUnits;

    private readonly ConcurrentQueue<MemoryMapping> _mappings = new();
    private readonly Lock _kernel = new();
    private readonly SharedBufferPool _stock;
    private volatile bool _refuses;

    public SharedBufferPoolTests() => _stock = new SharedBufferPool(Allocate, TimeSpan.FromMilliseconds(50));

    public void Dispose() => _stock.Dispose();

    [Fact]
    public void FullPoolsShareNoMemoryAndLeaveOnlyTheReserve()
    {
        Assert.SkipUnless(Environment.IsPrivilegedProcess, "only root may lock the reserve in memory");
        using Loop loop = TestLoop.Create();
        using PayloadPool first = Pool(loop), second = Pool(loop);
        for (int round = 0; round < 2; round++)
        {
            Taker one = new(first, 40), other = new(second, 40);
            loop.Until(() => one.HasAll && other.HasAll);
            Assert.False(first.TryRent(1, out _));
            Assert.Equal(80, one.Blocks.Concat(other.Blocks).DistinctBy(block => block.Address).Count());
            Assert.All(one.Blocks, block => Assert.True(first.Owns(block) && !second.Owns(block)));
            Assert.Equal(Reserve + 2, one.Blocks.Concat(other.Blocks).Count(block => block.TableIndex >= 0));
            one.ReturnAll();
            other.ReturnAll();
            loop.Until(() => _mappings.Count(mapping => !mapping.IsClosed) == 1 && loop.TimerCount == 0);
        }
    }

    [Fact]
    public void APoolGoesOnWhileAnotherHoldsEverythingAndTheKernelHangs()
    {
        using Loop loop = TestLoop.Create();
        using PayloadPool suspended = Pool(loop), healthy = Pool(loop);
        var earlier = new Taker(healthy, 4);
        loop.Until(() => earlier.HasAll);
        earlier.ReturnAll();
        loop.Until(() => _stock.FreeCount == Reserve);
        lock (_kernel)
        {
            var holder = new Taker(suspended, Reserve + 1);
            Taker first = new(healthy, 1), second = new(healthy, 1), large = new(healthy, 8);
            Assert.True(holder.HasAll && first.HasAll && !second.HasAll);
            first.ReturnAll();
            Assert.True(second.HasAll && !large.HasAll);
            holder.ReturnAll();
            loop.Until(() => large.HasAll);
        }
    }

    [Fact]
    public void AWaiterGetsItsMemoryWhenTheKernelStopsRefusing()
    {
        using Loop loop = TestLoop.Create();
        using PayloadPool pool = Pool(loop);
        _refuses = true;
        var taker = new Taker(pool, 2);
        int rounds = 0;
        loop.Until(() => ++rounds > 50);
        Assert.False(taker.HasAll);
        _refuses = false;
        loop.Until(() => taker.HasAll);
    }

    [Fact]
    public void ALazyPoolIsSureOfOneUnitWhateverOthersHold()
    {
        using Loop loop = TestLoop.Create();
        using var pool = new PayloadPool(2 * MiB, loop, _stock, ownUnits: 0, sureUnits: 1);
        _refuses = true;
        Taker first = new(pool, 1), second = new(pool, 1);
        Assert.True(first.HasAll && !second.HasAll);
        first.ReturnAll();
        Assert.True(second.HasAll);
    }

    [Fact]
    public void AUnitWithARentedBlockIsNeverLentAgain()
    {
        using Loop loop = TestLoop.Create();
        using var pool = new PayloadPool(2 * MiB, loop, _stock, ownUnits: 0, sureUnits: int.MaxValue);
        Assert.True(pool.TryRent(4096, out IoBuffer head));
        Assert.True(pool.TryRent(4096, out IoBuffer kept));
        Assert.True(pool.TryRent(MiB, out IoBuffer whole));
        pool.Return(head);
        pool.Return(whole);
        loop.Until(() => _mappings.Any(mapping => mapping.IsClosed));
        Assert.True(pool.Owns(kept) && !pool.Owns(whole));
        pool.Dispose();
        Assert.Equal(0, _stock.FreeCount);
    }

    [Fact]
    public void AnExtendedPoolRentsMoreOnlyWhileItIsExtended()
    {
        using Loop loop = TestLoop.Create();
        using var pool = new PayloadPool(2 * MiB, loop, _stock, ownUnits: 1, sureUnits: 1);
        var account = new PayloadAccount(pool);
        var taker = new Taker(pool, 9);
        loop.Until(() => taker.Blocks.Count == 2);
        pool.Extend(7);
        loop.Until(() => taker.HasAll);
        Assert.False(pool.TryRent(1, out _));
        Assert.Equal(9, taker.Blocks.DistinctBy(block => block.Address).Count());
        taker.Blocks.ForEach(block => account.Add(block));
        pool.Extend(-7);
        account.ReturnAll();
        Assert.Equal(2, new Taker(pool, 9).Blocks.Count);
    }

    [Fact]
    public void NoPoolTakesTheWholeBudget()
    {
        using Loop loop = TestLoop.Create();
        using PayloadPool first = Pool(loop), second = Pool(loop);
        var budget = new BacklogBudget(64 * MiB);
        Assert.Equal(4096, budget.Lend(first, 4096));
        Assert.Equal(32 * MiB, budget.Lend(first, 100 * MiB));
        Assert.Equal(16 * MiB, budget.Lend(second, 100 * MiB));
        Assert.Equal(32 * MiB, budget.Lend(first, 100 * MiB));
        Assert.Equal(0, budget.Lend(first, 0));
        Assert.Equal(32 * MiB, budget.Lend(second, 100 * MiB));
    }

    private PayloadPool Pool(Loop loop) => new(40 * MiB, loop, _stock, ownUnits: 1, sureUnits: 1);

    private MemoryMapping Allocate(long bytes)
    {
        Assert.False(_kernel.IsHeldByCurrentThread, "the loop waits for the kernel");
        lock (_kernel)
        {
            bool isRefused = _refuses && Thread.CurrentThread.Name == "qublk-memory";
            MemoryMapping mapping = MemoryMapping.Allocate(isRefused ? long.MaxValue : bytes);
            _mappings.Enqueue(mapping);
            return mapping;
        }
    }

    private sealed class Taker : IPayloadWaiter
    {
        private readonly PayloadPool _pool;
        private readonly int _count;

        public Taker(PayloadPool pool, int count)
        {
            (_pool, _count) = (pool, count);
            if (!TryContinue())
            {
                pool.Wait(this);
            }
        }

        public List<IoBuffer> Blocks { get; } = [];

        public bool HasAll => Blocks.Count == _count;

        public bool TryContinue()
        {
            while (!HasAll && _pool.TryRent(MiB, out IoBuffer block))
            {
                Blocks.Add(block);
            }

            return HasAll;
        }

        public void ReturnAll() => Blocks.ForEach(block => _pool.Return(block));
    }
}
