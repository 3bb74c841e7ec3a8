using System.Diagnostics;
using System.Runtime.CompilerServices;

namespace Ublk.Testing;

/// <summary>Waits for conditions.</summary>
public static class Wait
{
    private static readonly TimeSpan s_shortLimit = TimeSpan.FromSeconds(60);
    private static readonly TimeSpan s_usualLimit = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan s_shortPause = TimeSpan.FromMilliseconds(10);
    private static readonly TimeSpan s_longPause = TimeSpan.FromMilliseconds(100);

    /// <summary>Polls until a condition within this process holds.</summary>
    /// <param name="holds">The condition.</param>
    /// <param name="limit">Longest wait; one minute unless given.</param>
    /// <param name="problem">The failure message on timeout.</param>
    public static Task UntilAsync(
        Func<bool> holds, TimeSpan? limit = null,
        [CallerArgumentExpression(nameof(holds))] string problem = "") =>
        PollAsync(() => Task.FromResult(holds()), () => problem, limit ?? s_shortLimit, s_shortPause);

    /// <summary>Polls another process until a condition holds.</summary>
    /// <param name="ask">The condition.</param>
    /// <param name="problem">The failure message on timeout.</param>
    /// <param name="limit">Longest wait; two minutes unless given.</param>
    public static Task UntilAsync(Func<Task<bool>> ask, Func<string> problem, TimeSpan? limit = null) =>
        PollAsync(ask, problem, limit ?? s_usualLimit, s_longPause);

    private static async Task PollAsync(
        Func<Task<bool>> ask, Func<string> problem, TimeSpan limit, TimeSpan pause)
    {
        long start = Stopwatch.GetTimestamp();
        while (!await ask())
        {
            if (Stopwatch.GetElapsedTime(start) > limit)
            {
                throw new TimeoutException(problem());
            }

            await Task.Delay(pause);
        }
    }
}
