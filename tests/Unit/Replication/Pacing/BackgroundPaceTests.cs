using Ublk.Replication.Pacing;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Unit.Replication.Pacing;

/// <summary>Snapshot copies and backup reads yield to requests that they delay, and to no others.</summary>
public sealed class BackgroundPaceTests
{
    private const long MillisecondNs = 1_000_000;

    private readonly PollClock _clock = new();

    private long Now => _clock.GetElapsedTime(0).Ticks * TimeSpan.NanosecondsPerTick;

    [Theory]
    [InlineData(true, 0, 0)]
    [InlineData(true, 100_000, 1)]
    [InlineData(true, 2 * MillisecondNs, 10)]
    [InlineData(true, 50 * MillisecondNs, 20)]
    [InlineData(false, 2 * MillisecondNs, 0)]
    public async Task AStepWaitsForThePauseThatADelayHasCaused(bool isPaced, long lostNs, long pauseMs)
    {
        var contention = new Contention(isPaced);
        contention.OnDelayed(lostNs, Now);
        long before = Now, began = 0;
        await new BackgroundPace(contention, _clock).RunAsync(
            () =>
            {
                began = Now;
                return default;
            },
            CancellationToken.None);
        Assert.Equal(pauseMs * MillisecondNs, began - before);
    }

    [Fact]
    public async Task AStepCountsAsBulkWorkUntilItEndsOrFails()
    {
        var contention = new Contention();
        var step = new TaskCompletionSource();
        Task running = new BackgroundPace(contention, _clock)
            .RunAsync(() => new ValueTask(step.Task), CancellationToken.None);
        Assert.True(contention.HadBulkSince(contention.Mark));

        step.SetException(new IOException());
        _ = await Assert.ThrowsAsync<IOException>(() => running);
        Assert.False(contention.HadBulkSince(contention.Mark));
    }
}
