namespace Ublk.Uring;

/// <summary>
/// Polls for events that have no notification, such as a device node appearing or a process being entirely
/// gone. Do not use on a loop's thread.
/// </summary>
public static class Polling
{
    /// <summary>
    /// The usual time between polls. Each costs a system call or a post to a loop, but an operator may be
    /// waiting.
    /// </summary>
    public static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(5);

    /// <summary>Polls at least once, until the result is final or the time limit expires.</summary>
    /// <typeparam name="T">The result type.</typeparam>
    /// <param name="ask">Polls once; an exception ends the polling.</param>
    /// <param name="isPending">Whether the result may still change.</param>
    /// <param name="limit">Longest time; it may be infinite.</param>
    /// <returns>The last result; still pending on timeout.</returns>
    public static async Task<T> AskAsync<T>(
        Func<Task<T>> ask, Func<T, bool> isPending, TimeSpan interval, TimeSpan limit, TimeProvider time,
        CancellationToken ended)
    {
        long start = time.GetTimestamp();
        while (true)
        {
            T answer = await ask().ConfigureAwait(false);
            if (!isPending(answer) ||
                (limit != Timeout.InfiniteTimeSpan && time.GetElapsedTime(start) > limit))
            {
                return answer;
            }

            await Task.Delay(interval, time, ended).ConfigureAwait(false);
        }
    }

    /// <summary>Polls at the usual interval.</summary>
    /// <typeparam name="T">The result type.</typeparam>
    public static Task<T> AskAsync<T>(
        Func<Task<T>> ask, Func<T, bool> isPending, TimeSpan limit, TimeProvider time) =>
        AskAsync(ask, isPending, Interval, limit, time, CancellationToken.None);

    /// <summary>Polls synchronously at the usual interval.</summary>
    /// <typeparam name="T">The result type.</typeparam>
    public static Task<T> AskAsync<T>(
        Func<T> ask, Func<T, bool> isPending, TimeSpan limit, TimeProvider time) =>
        AskAsync(() => Task.FromResult(ask()), isPending, limit, time);

    /// <summary>Polls until a condition holds; false if it does not within the limit.</summary>
    public static Task<bool> UntilAsync(
        Func<bool> holds, TimeSpan interval, TimeSpan limit, TimeProvider time, CancellationToken ended) =>
        AskAsync(() => Task.FromResult(holds()), isSo => !isSo, interval, limit, time, ended);

    /// <summary>Polls for as long as a condition holds, without a time limit.</summary>
    public static Task WhileAsync(
        Func<Task<bool>> holds, TimeSpan interval, TimeProvider time, CancellationToken ended) =>
        AskAsync(holds, isSo => isSo, interval, Timeout.InfiniteTimeSpan, time, ended);

    /// <summary>The same for a synchronous condition.</summary>
    public static Task WhileAsync(
        Func<bool> holds, TimeSpan interval, TimeProvider time, CancellationToken ended) =>
        WhileAsync(() => Task.FromResult(holds()), interval, time, ended);

    /// <summary>Tries at least once, until success, a permanent failure or the time limit.</summary>
    /// <typeparam name="T">The result type.</typeparam>
    /// <param name="isPending">Whether a failure is temporary.</param>
    /// <param name="limit">Longest time; then the last failure is thrown.</param>
    public static async Task<T> TryAsync<T>(
        Func<T> attempt, Func<Exception, bool> isPending, TimeSpan limit, TimeProvider time)
    {
        long start = time.GetTimestamp();
        while (true)
        {
            try
            {
                return attempt();
            }
            catch (Exception failure) when (isPending(failure) && time.GetElapsedTime(start) <= limit)
            {
                await Task.Delay(Interval, time).ConfigureAwait(false);
            }
        }
    }
}
