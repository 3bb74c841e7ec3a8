using Polly;
using Polly.Retry;
using Ublk.Wire;

namespace Ublk.Common;

/// <summary>Repeats a call to another process for as long as it fails for a temporary reason.</summary>
internal sealed record Retry(Backoff Pauses, TimeProvider Time)
{
    public Retry(TimeSpan pause, TimeProvider time) : this(new Backoff(pause, pause), time)
    {
    }

    /// <summary>After this time, a temporary failure is thrown too.</summary>
    public TimeSpan Limit { get; init; } = TimeSpan.MaxValue;

    /// <summary>Gets the message of each failure after which the call is repeated.</summary>
    public Action<string>? OnFailure { get; init; }

    public async Task<T> CallAsync<T>(
        Func<Task<T>> call, Func<Exception, bool> isTemporary, CancellationToken ended)
    {
        long start = Time.GetTimestamp();
        ResiliencePipeline pipeline = new ResiliencePipelineBuilder { TimeProvider = Time }
            .AddRetry(new RetryStrategyOptions
            {
                MaxRetryAttempts = int.MaxValue,
                ShouldHandle = attempt => new(attempt.Outcome.Exception is { } failure &&
                    isTemporary(failure) && Time.GetElapsedTime(start) < Limit),
                DelayGenerator = attempt => new(Pauses.After(attempt.AttemptNumber + 1)),
                OnRetry = attempt =>
                {
                    OnFailure?.Invoke(attempt.Outcome.Exception!.Message);
                    return default;
                },
            }).Build();
        return await pipeline.ExecuteAsync(_ => new ValueTask<T>(call()), ended);
    }

    public Task CallAsync(Func<Task> call, Func<Exception, bool> isTemporary, CancellationToken ended) =>
        CallAsync(
            async () =>
            {
                await call();
                return true;
            },
            isTemporary, ended);
}
