using System.Diagnostics;

namespace Ublk.Tests.Cluster;

/// <summary>Waits for conditions.</summary>
internal static class Wait
{
    private static readonly TimeSpan s_usualLimit = TimeSpan.FromSeconds(120);
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);

    /// <summary>Polls until a condition holds.</summary>
    /// <param name="ask">The condition.</param>
    /// <param name="problem">The failure message on timeout.</param>
    /// <param name="limit">Longest wait; two minutes unless given.</param>
    public static async Task UntilAsync(Func<Task<bool>> ask, Func<string> problem, TimeSpan? limit = null)
    {
        long start = Stopwatch.GetTimestamp();
        while (!await ask())
        {
            if (Stopwatch.GetElapsedTime(start) > (limit ?? s_usualLimit))
            {
                throw new TimeoutException(problem());
            }

            await Task.Delay(s_pause);
        }
    }
}
