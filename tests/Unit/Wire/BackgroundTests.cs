using Ublk.Wire;
using Xunit;

namespace Ublk.Tests.Unit.Wire;

public sealed class BackgroundTests
{
    [Fact]
    public async Task AFailureIsReportedWithoutAnybodyWaiting()
    {
        var work = new TaskCompletionSource();
        var reported = new TaskCompletionSource<Exception>();
        var failure = new InvalidOperationException();
        Task watched = Background.WatchAsync(work.Task, reported.SetResult, CancellationToken.None);
        work.SetException(failure);
        Assert.Same(failure, await reported.Task);
        await watched;
    }

    [Theory]
    [InlineData(false, false, false)]
    [InlineData(true, false, true)]
    [InlineData(true, true, false)]
    public async Task ACancellationCountsOnlyIfTheOwnerIsKnownNotToStop(
        bool hasToken, bool isStopping, bool isFailure)
    {
        using var ending = new CancellationTokenSource();
        if (isStopping)
        {
            await ending.CancelAsync();
        }

        bool isReported = false;
        await Background.WatchAsync(
            Task.FromCanceled(new CancellationToken(canceled: true)), _ => isReported = true,
            hasToken ? ending.Token : CancellationToken.None);
        Assert.Equal(isFailure, isReported);
    }
}
