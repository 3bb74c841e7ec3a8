using Ublk.Replication.State;
using Ublk.Testing;
using Ublk.Wire.Blocks;
using Xunit;

namespace Ublk.Tests.Unit.Replication;

/// <summary>
/// A host that writes 4 KiB ten times in each millisecond of a virtual clock, and so fills the window in
/// 26 ms. Two replicas answer at once; the tests set the pace of the third.
/// </summary>
public sealed class WindowGrowthTests
{
    private const int Operations = 256, Rate = 10, Third = 2;
    private const long Millisecond = 1_000_000;

    private readonly SilentEffects _effects = new() { BudgetBytes = 1 << 30 };
    private readonly VolumeMachine _machine;
    private readonly ulong[] _applied = new ulong[3];
    private long _now;
    private int _stalledMs;

    public WindowGrowthTests()
    {
        var options = new VolumeOptions
        {
            WindowOperations = Operations, WindowBytes = 10 << 20, BacklogLimit = 500 * Millisecond,
        };
        var group = new ReplicaGroup(ReplicaMask.First(3), QuorumRule.Majority(3));
        _machine = new VolumeMachine(options, new VolumeConfiguration(1, group), 1, local: 0, _effects);
        for (int replica = 0; replica < 3; replica++)
        {
            Assert.True(_machine.OnReplicaReady(replica, 0, 0, isReconciled: true, isCurrent: true, 0));
        }
    }

    private bool IsInStream => _machine.Replicas.InStream.Has(Third);

    [Theory]
    [InlineData(4096)]
    [InlineData(8192)]
    public void RepeatedPausesCostNoWaitNoDepartureAndNoAllocation(int bytes)
    {
        void Second()
        {
            Run(200, pace: 0, Rate, bytes);
            Run(800, pace: 2 * Rate, Rate, bytes);
        }

        Second();
        Assert.Equal(0, Allocation.Steady(Second));
        Assert.Equal((true, 0, 0L), (IsInStream, _stalledMs, _effects.BorrowedBytes));
    }

    [Fact]
    public void APausedReplicaIsSentNoMoreThanItAccepts()
    {
        Run(200, pace: 0);
        Assert.Equal((200 * Rate, (ulong)Operations), (_machine.Window.Count, _effects.HeldAbove));
        Run(1, pace: 7);
        Assert.Equal(Operations + 7ul, _effects.HeldAbove);
    }

    [Fact]
    public void ABacklogLeavesAtTwiceItsPaceUntilTheHostWaits()
    {
        Run(200, pace: 0, rate: 1, bytes: 64 << 10);
        Assert.Equal(20ul, _effects.HeldAbove);
        Run(51, pace: 2, rate: 1, bytes: 64 << 10);
        Assert.Equal(21ul + (2 * 50), _effects.HeldAbove);
        Run(10, pace: 2, rate: 0);
        Assert.Equal(ulong.MaxValue, _effects.HeldAbove);
    }

    [Fact]
    public void ALongPauseThatFitsTheWindowCostsNoDeparture()
    {
        Run(100, pace: 0, rate: 1, bytes: 64 << 10);
        Run(900, pace: 0, rate: 0);
        Assert.Equal((true, ulong.MaxValue), (IsInStream, _effects.HeldAbove));
    }

    [Theory]
    [InlineData(Rate)]
    [InlineData(0)]
    public void AFrozenReplicaLeavesWithoutAWaitAndFreesTheBudget(int rate)
    {
        Run(200, pace: 0);
        Run(400, pace: 0, rate);
        Assert.Equal((false, 0, 0L), (IsInStream, _stalledMs, _effects.BorrowedBytes));
    }

    [Fact]
    public void ADisconnectedReplicaFreesTheBudgetOfAnIdleVolume()
    {
        Run(200, pace: 0);
        _machine.OnReplicaLost(Third, _now);
        Run(400, pace: 0, rate: 0);
        Assert.Equal(0, _effects.BorrowedBytes);
    }

    [Fact]
    public void ASlightlySlowerReplicaSetsThePaceAndKeepsNoBacklog()
    {
        for (int pause = 0; pause < 3; pause++)
        {
            Run(3000, pace: Rate - 1);
            Assert.Equal((true, 0L), (IsInStream, _effects.BorrowedBytes));
            _stalledMs = 0;
            Run(200, pace: 0);
            Assert.InRange(_stalledMs, 1, 10);
        }
    }

    [Fact]
    public void AMuchSlowerReplicaLeaves()
    {
        Run(1500, pace: 2);
        Assert.False(IsInStream);
        Assert.InRange(_effects.CompletedCount, 1300 * Rate, 1500 * Rate);
    }

    [Fact]
    public void AReplicaThatHasBecomeNeededStays()
    {
        Run(400, pace: 0);
        _machine.OnReplicaLost(1, _now);
        Run(3000, pace: 2);
        Assert.Equal((true, 0L), (IsInStream, _effects.BorrowedBytes));
    }

    [Fact]
    public void WithoutBudgetAPauseEndsInADeparture()
    {
        _effects.BudgetBytes = 0;
        Run(200, pace: 0);
        Assert.False(IsInStream);
    }

    // The pace and the rate are in operations per millisecond.
    private void Run(int milliseconds, int pace, int rate = Rate, int bytes = 4096)
    {
        var write = new BlockRequest(BlockOperation.Write, BlockRequestFlags.None, 0, bytes, default, 1);
        for (int step = 0; step < milliseconds; step++)
        {
            _now += Millisecond;
            while (_machine.RequestCount < rate)
            {
                _machine.Submit(write, 0, _effects, _now);
            }

            if (_now >= _effects.AlarmAt)
            {
                _machine.OnAlarm(_now);
            }

            if (_now % (50 * Millisecond) == 0)
            {
                _machine.OnTick(_now);
            }

            Answer(Third, pace);
            Answer(0, int.MaxValue);
            Answer(1, int.MaxValue);
            _stalledMs += _machine.RequestCount > 0 ? 1 : 0;
        }
    }

    private void Answer(int replica, int count)
    {
        for (; count > 0 && _applied[replica] + 1 < _machine.Window.Next; count--)
        {
            ulong sequence = ++_applied[replica];
            _machine.OnApplied(replica, sequence, ApplyStatus.Applied, sequence, 0, _now);
        }
    }
}
