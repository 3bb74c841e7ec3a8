using Ublk.Node.Volumes;
using Ublk.Uring;
using Ublk.Uring.Native;
using Xunit;

namespace Ublk.Tests.Unit.Uring;

public sealed class LoopLoadTests
{
    private const long Millisecond = 1_000_000, Second = 1000 * Millisecond;

    [Fact]
    public void TheShareFollowsTheWorkAndFadesDuringSleep()
    {
        var load = new LoopLoad(0);
        for (long now = Second; now <= 60 * Second; now += Second)
        {
            load.Record(now / 2, now);
        }

        Assert.Equal(0.5, load.ShareAt(60 * Second), tolerance: 0.01);
        Assert.Equal(0, load.ShareAt(120 * Second), tolerance: 0.01);
        Assert.Equal(30 * Second, load.BusyNs);
    }

    [Theory]
    [InlineData(0.05, 165)]
    [InlineData(0.5, 110)]
    [InlineData(1.01, 30)]
    public void LoopsGetVolumesInProportionToTheirIdleTime(double busyShare, int expected)
    {
        int[] volumes = [0, 0];
        for (int i = 0; i < 330; i++)
        {
            volumes[NodeLoops.LoadOf(volumes[0], busyShare) <= NodeLoops.LoadOf(volumes[1], 0) ? 0 : 1]++;
        }

        Assert.Equal(expected, volumes[0]);
    }

    [Fact]
    public void WorkIsBusyTimeAndPollingIsNot()
    {
        var clock = new SlowClock();
        using var loop = new Loop(new LoopOptions { Polls = true }, clock);
        long BusyNsAfter(Action work)
        {
            long before = loop.BusyNs;
            work();
            clock.SkippedNs += Second;
            _ = loop.Drain();
            return loop.BusyNs - before;
        }

        long usedNs = ThreadClock.UsedNs;
        Assert.InRange(BusyNsAfter(HandlePosts), 10 * Millisecond, long.MaxValue);

        // By this clock, the poll takes 10 ms of processor time.
        usedNs = ThreadClock.UsedNs;
        long busyNs = BusyNsAfter(() => loop.DrainOrWait(TimeSpan.FromMilliseconds(1)));
        Assert.InRange(busyNs, 0, (ThreadClock.UsedNs - usedNs) / 2);

        void HandlePosts()
        {
            while (loop.PollCount == 0 || ThreadClock.UsedNs - usedNs < 10 * Millisecond)
            {
                Assert.True(loop.Post(() => { }));
                _ = loop.DrainOrWait();
            }
        }
    }

    // Advances by the processor time of the loop's thread, slowed down, so a busy host changes nothing.
    private sealed class SlowClock : TimeProvider
    {
        public long SkippedNs { get; set; }

        public override long TimestampFrequency => Second;

        public override long GetTimestamp() => SkippedNs + (ThreadClock.UsedNs / 50);
    }
}
