namespace Ublk.Testing;

/// <summary>
/// Measures what a piece of code allocates on its own thread once it is warm. The runtime itself allocates
/// now and then on whatever thread triggers it (a method recompiled, a type met first, a pooled state
/// machine that another thread has just taken), so the measure is the smallest of several runs: what the code
/// allocates by itself shows in all of them.
/// </summary>
public static class Allocation
{
    private const int Attempts = 20;

    /// <summary>Bytes per run in steady state.</summary>
    /// <param name="run">
    /// The code; some operations long, so that one allocation in each would show, and short enough that the
    /// runtime leaves one run in twenty alone on a busy machine.
    /// </param>
    public static long Steady(Action run)
    {
        long least = long.MaxValue;
        for (int i = 0; i < Attempts && least != 0; i++)
        {
            long before = GC.GetAllocatedBytesForCurrentThread();
            run();
            least = Math.Min(least, GC.GetAllocatedBytesForCurrentThread() - before);
        }

        return least;
    }
}
