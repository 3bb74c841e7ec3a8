using System.Net;
using Microsoft.Extensions.Time.Testing;
using Ublk.Backups.S3;
using Xunit;

namespace Ublk.Tests.Unit.Backups.S3;

public sealed class S3WindowTests : IDisposable
{
    private static readonly S3Reply s_good = new(HttpStatusCode.OK, [], HasTag: true, Region: null);

    private readonly FakeTimeProvider _time = new();
    private readonly S3Window _window;

    public S3WindowTests() => _window = new S3Window(_time);

    [Theory]
    [InlineData("slow")]
    [InlineData("throttled")]
    [InlineData("unanswered")]
    public async Task ItGrowsWithQuickAnswersAndShrinksWithOthers(string trouble)
    {
        foreach (int expected in (int[])[8, 16, 32, 64, 64])
        {
            Assert.Equal(expected, await RoundAsync("none"));
        }

        foreach (int expected in (int[])[64, 8, 8])
        {
            Assert.Equal(expected, await RoundAsync(trouble));
        }
    }

    [Theory]
    [InlineData(192, 8)]
    [InlineData(1024, 16)]
    [InlineData(1 << 20, 64)]
    public void LittleMemoryAllowsFewerChunks(long mebibytes, int expected) =>
        Assert.Equal(expected, S3Window.ChunksFor(mebibytes << 20));

    public void Dispose() => _window.Dispose();

    // Returns how many of a hundred requests were sent at once. The others are cancelled.
    private async Task<int> RoundAsync(string trouble)
    {
        using var ending = new CancellationTokenSource();
        var answered = new TaskCompletionSource();
        int sent = 0;
        Task[] requests = [.. Enumerable.Range(0, 100).Select(_ => _window.RunAsync(TryAsync, ending.Token))];
        await ending.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => Task.WhenAll(requests[sent..]));
        _time.Advance(TimeSpan.FromSeconds(trouble == "slow" ? 3 : 0.1));
        answered.SetResult();
        await Task.WhenAll(requests).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return sent;

        async Task<S3Reply> TryAsync()
        {
            sent++;
            await answered.Task;
            return trouble switch
            {
                "throttled" => s_good with { Status = HttpStatusCode.ServiceUnavailable },
                "unanswered" => throw new S3Exception("does not answer in time"),
                _ => s_good,
            };
        }
    }
}
