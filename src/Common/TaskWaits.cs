using System.Runtime.CompilerServices;

namespace Ublk.Common;

internal static class TaskWaits
{
    /// <summary>
    /// Waits until a task ends, the limit passes or the token is cancelled, and never throws. The task goes
    /// on, and keeps its result or its failure for the caller.
    /// </summary>
    public static ConfiguredTaskAwaitable WaitAtMostAsync(
        this Task task, TimeSpan limit, TimeProvider time, CancellationToken ended = default) =>
        task.WaitAsync(limit, time, ended).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
}
