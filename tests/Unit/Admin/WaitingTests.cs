using Ublk.Common;
using Ublk.Uring;
using Ublk.Wire;
using Xunit;

namespace Ublk.Tests.Unit.Admin;

/// <summary>The back-off, the poll, the retry and the keyed runner that all background work shares.</summary>
public sealed class WaitingTests
{
    private static readonly TimeProvider s_time = TimeProvider.System;
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(1);

    [Theory]
    [InlineData(0, 2)]
    [InlineData(1, 2)]
    [InlineData(2, 4)]
    [InlineData(4, 16)]
    [InlineData(5, 30)]
    [InlineData(int.MaxValue, 30)]
    public void APauseDoublesUpToItsLimit(int failures, int seconds) => Assert.Equal(
        TimeSpan.FromSeconds(seconds),
        new Backoff(TimeSpan.FromSeconds(2), TimeSpan.FromSeconds(30)).After(failures));

    [Fact]
    public async Task APollEndsWithItsConditionItsLimitOrItsToken()
    {
        int polls = 0;
        await Polling.WhileAsync(() => ++polls < 3, s_pause, s_time, default);
        Assert.Equal(3, polls);
        Assert.False(await Polling.UntilAsync(() => false, s_pause, s_pause, s_time, default));
        _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => Polling.WhileAsync(() => true, s_pause, s_time, new CancellationToken(canceled: true)));
    }

    [Fact]
    public async Task OnlyATemporaryFailureIsRetried()
    {
        List<string> told = [];
        Queue<Exception> failures = new([new IOException("a"), new IOException("b"), new FormatException()]);
        _ = await Assert.ThrowsAsync<FormatException>(
            () => new Retry(s_pause, s_time) { OnFailure = told.Add }.CallAsync(
                () => Task.FromException(failures.Dequeue()), failure => failure is IOException, default));
        Assert.Equal(["a", "b"], told);
    }

    [Fact]
    public Task ARetryThrowsTheLastFailureAfterItsLimit() => Assert.ThrowsAsync<IOException>(
        () => new Retry(s_pause, s_time) { Limit = 5 * s_pause }.CallAsync(
            () => Task.FromException(new IOException()), _ => true, default));

    [Fact]
    public async Task ACancellationDuringAFailingCallIsThrownAsOne()
    {
        using var ended = new CancellationTokenSource();
        _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => new Retry(s_pause, s_time).CallAsync(
                async () =>
                {
                    await ended.CancelAsync();
                    throw new IOException();
                },
                failure => failure is IOException, ended.Token));
    }

    [Fact]
    public async Task AKeyHasOneRunAtATimeAndADroppedOneIsCancelled()
    {
        static Task HangAsync(CancellationToken over) => Task.Delay(Timeout.InfiniteTimeSpan, over);

        var runner = new KeyedRunner<int>(s_time);
        using var ending = new CancellationTokenSource();
        runner.Start("a", 1, HangAsync, ending.Token);
        runner.Start("a", 2, HangAsync, ending.Token);
        runner.Start("b", 3, HangAsync, ending.Token);
        KeyedRun<int> first = runner.LastOf("a")!;
        Assert.Equal(1, first.State);

        await runner.DropAsync(run => run.Key == "a");
        _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => first.Work);
        Assert.Equal("b", Assert.Single(runner.Running).Key);

        await ending.CancelAsync();
        await runner.DrainAsync();
        Assert.Empty(runner.Running);
    }
}
