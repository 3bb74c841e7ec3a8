using Ublk.Common;

namespace Ublk.Node.Operations;

internal static class Rounds
{
    /// <summary>Repeats some work until it is cancelled.</summary>
    public static async Task RepeatAsync(
        Func<CancellationToken, Task> round, TimeSpan period, TimeProvider time, CancellationToken ending)
    {
        using var timer = new PeriodicTimer(period, time);
        while (await timer.WaitForNextTickAsync(ending))
        {
            try
            {
                await round(ending);
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                // What is left to do stays visible in the status, and the next round tries again.
            }
        }
    }
}
