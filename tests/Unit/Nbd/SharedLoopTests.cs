using Microsoft.Extensions.Time.Testing;
using Ublk.Frontend.Targets;
using Ublk.Testing;
using Ublk.Uring;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Nbd;

/// <summary>Two volumes on one loop, with a clock that the test moves.</summary>
public sealed class SharedLoopTests : IDisposable, IClientCompletion
{
    private const int Page = 4096, Mebibyte = 1 << 20;
    private const BlockOperation Read = BlockOperation.Read, Write = BlockOperation.Write;

    private readonly FakeTimeProvider _time = new();
    private readonly Loop _loop;
    private readonly SwitchedTarget _switch = new(new BlockLimits(), 0);
    private readonly NullDisk _disk = new();
    private readonly LimitedTarget _busy, _neighbour;
    private readonly List<int> _done = [];

    public SharedLoopTests()
    {
        _loop = new Loop(new LoopOptions(), _time);
        _switch.Open(_disk);
        (_busy, _neighbour) = (new(_switch, _loop), new(_switch, _loop));
        _ = _loop.Drain();
    }

    public void Dispose()
    {
        foreach (IDisposable one in (IDisposable[])[_busy, _neighbour, _switch, _disk, _loop])
        {
            one.Dispose();
        }
    }

    void IBlockCompletion.OnBlockCompleted(ulong token, BlockStatus status) =>
        _done.Add(status == BlockStatus.Ok ? (int)token : -(int)token);

    bool IClientCompletion.IsAbandoned(ulong token) => token % 2 == 1;

    [Fact]
    public void LongRequestsGoInRotationAndShortOnesAtOnce()
    {
        Submit(_busy, Read, Mebibyte, 1, 2, 3, 4);
        Submit(_neighbour, Read, Mebibyte, 5);
        Submit(_busy, Write, Page, 6);
        Assert.Equal([1, 6], _done);
        Rounds(3, microseconds: 5000);
        Assert.Equal([1, 6, 2, 5, 3], _done);
    }

    [Theory]
    [InlineData(true, 1)]
    [InlineData(false, 2)]
    public void LongRequestsRestOnlyForANeighbour(bool isNeighbour, int started)
    {
        Submit(isNeighbour ? _neighbour : _busy, Read, Page, 9);
        Submit(_busy, Read, Page, 9);
        Submit(_busy, Read, Mebibyte, 1, 2);
        Rounds(2, microseconds: 500);
        Assert.Equal(started, _done[^1]);
        Rounds(1, microseconds: 1);
        Assert.Equal(2, _done[^1]);
    }

    // The disk never answers the later reads. The window grows once in 20 ms.
    [Theory]
    [InlineData(900, 10, 4)]
    [InlineData(1100, 1, 0)]
    [InlineData(1100, 10, 1)]
    [InlineData(1100, 50, 2)]
    public void FewLongReadsAreInFlightAfterANeighboursSlowRead(int microseconds, int rounds, int inFlight)
    {
        _switch.Hold();
        Submit(_busy, Read, 32 << 10, 9);
        Submit(_neighbour, Read, Page, 9);
        Submit(_busy, Read, Mebibyte, 9);
        Rounds(1, microseconds);
        _switch.Open(_disk);
        _disk.IsHung = true;
        Submit(_busy, Read, Mebibyte, 1, 2, 3, 4);
        Rounds(rounds, microseconds: 500);
        Assert.Equal(inFlight, _disk.HungCount);
    }

    [Fact]
    public void ANeighbourThatIsAlwaysSlowHoldsNobodyBack()
    {
        for (int read = 0; read < 200; read++)
        {
            Submit(_busy, Read, 32 << 10, 9);
            _disk.Status = BlockStatus.NeedsMemory; // As on a node without a replica.
            Submit(_neighbour, Read, Page, 9);
            _disk.Status = BlockStatus.Ok;
            _switch.Hold();
            Submit(_neighbour, Read, Page, 9);
            Rounds(1, microseconds: 8000);
            _switch.Open(_disk);
        }

        _disk.IsHung = true;
        Submit(_busy, Read, Mebibyte, 1, 2, 3, 4);
        Rounds(10, microseconds: 500);
        Assert.Equal(4, _disk.HungCount);
    }

    [Theory]
    [InlineData(Write)]
    [InlineData(BlockOperation.Discard)]
    [InlineData(BlockOperation.WriteZeroes)]
    public void ChangesOfTheSameBytesKeepTheirOrder(BlockOperation later)
    {
        Submit(_busy, Write, Mebibyte, 1, 2);
        Submit(_busy, later, Page, 3);
        _busy.Submit(new BlockRequest(later, default, Mebibyte, Page, default, 4), this);
        Rounds(2);
        Assert.Equal([1, 4, 2, 3], _done);
    }

    [Fact]
    public void OnlyAbandonedRequestsAreDroppedWhereverTheyWait()
    {
        _switch.Hold();
        Submit(_busy, Write, Mebibyte, 1, 2, 3);
        _busy.Set(1, 0, TimeSpan.Zero);
        _busy.Submit(new BlockRequest(Read, default, 0, Page, IoBuffer.Registered(0, Page), 5), this);
        Submit(_busy, Write, Mebibyte, 6, 7);
        _busy.DropAbandoned();
        Assert.False(_switch.Holding.IsCompleted);
        _switch.Open(_disk);
        _busy.Dispose();
        Assert.Equal([-7, -3, -1, -5, 2, 6], _done);
    }

    [Fact]
    public void WhatPassesLiftedLimitsIsPaidForLater()
    {
        _busy.Set(1, 0, TimeSpan.Zero);
        Submit(_busy, Write, Page, 1, 2, 3);
        _busy.SetLifted(true);
        _busy.SetLifted(false);
        Submit(_busy, Write, Page, 4);
        Rounds(2, microseconds: 1_000_000);
        Assert.Equal([1, 2, 3], _done);
        Rounds(1, microseconds: 1_000_000);
        Assert.Equal(4, _done[^1]);
    }

    [Fact]
    public void NoRequestAllocates() => Assert.Equal(0, Allocation.Steady(() =>
    {
        Submit(_busy, Write, Mebibyte, 1, 2, 3);
        Submit(_busy, Write, Page, 4);
        Submit(_busy, Read, Mebibyte, 5);
        Submit(_neighbour, Read, Page, 6);
        Rounds(8, microseconds: 1000);
        _done.Clear();
    }));

    private void Submit(
        LimitedTarget volume, BlockOperation operation, int bytes, params ReadOnlySpan<byte> tokens)
    {
        foreach (byte token in tokens)
        {
            volume.Submit(new BlockRequest(operation, default, 0, bytes, default, token), this);
        }
    }

    private void Rounds(int count, int microseconds = 0)
    {
        for (int round = 0; round < count; round++)
        {
            _time.Advance(TimeSpan.FromMicroseconds(microseconds));
            _ = _loop.Drain();
        }
    }

    private sealed class NullDisk : IBlockTarget
    {
        public BlockLimits Limits { get; } = new();

        public long SizeBytes => 1L << 40;

        public bool IsHung { get; set; }

        public BlockStatus Status { get; set; } = BlockStatus.Ok;

        public int HungCount { get; private set; }

        public void Submit(in BlockRequest request, IBlockCompletion completion)
        {
            if (IsHung)
            {
                HungCount++;
                return;
            }

            completion.OnBlockCompleted(request.Token, Status);
        }

        public long RefreshSize() => SizeBytes;

        public void Dispose()
        {
        }
    }
}
