namespace Ublk.Common;

/// <summary>
/// Gives the thread pool more threads when all of them wait, as for a disk that hangs. The runtime adds only
/// one or two a second, so the node would miss its heartbeats and lose its volumes. A high minimum would do
/// too, but then each burst of work would start many threads that compete with the loops.
/// </summary>
internal static class ThreadPoolGuard
{
    // Threads that are added in one period.
    private const int Step = 32;

    // Beyond this, the runtime's own pace applies. A container may have only a few thousand threads.
    private const int MaxThreads = 512;

    private static readonly TimeSpan s_period = TimeSpan.FromMilliseconds(200);

    /// <summary>Watches the pool until the process ends.</summary>
    public static void Start()
    {
        // The runtime ends the process if the pool cannot start a thread. The other half is for the loops,
        // the kernel's workers and child processes.
        ThreadPool.GetMaxThreads(out int most, out int ports);
        if (ThreadLimit.Remaining() / 2 is { } half && half < most)
        {
            ThreadPool.GetMinThreads(out int usual, out _);
            _ = ThreadPool.SetMaxThreads((int)Math.Max(half, usual), ports);
        }

        new Thread(Watch) { Name = "qublk-pool", IsBackground = true }.Start();
    }

    private static void Watch()
    {
        ThreadPool.GetMinThreads(out int usual, out int ports);
        ThreadPool.GetMaxThreads(out int most, out _);
        using var never = new ManualResetEvent(initialState: false); // A timer would need the pool.
        (bool hadWork, long completed) = (false, 0);
        while (!never.WaitOne(s_period))
        {
            bool isStuck = hadWork && completed == ThreadPool.CompletedWorkItemCount;
            (hadWork, completed) = (ThreadPool.PendingWorkItemCount > 0, ThreadPool.CompletedWorkItemCount);
            if (isStuck && ThreadPool.ThreadCount < MaxThreads)
            {
                _ = ThreadPool.SetMinThreads(Math.Min(ThreadPool.ThreadCount + Step, most), ports);
            }
            else if (BusyThreads() < usual)
            {
                _ = ThreadPool.SetMinThreads(usual, ports);
            }
        }
    }

    private static int BusyThreads()
    {
        ThreadPool.GetMaxThreads(out int most, out _);
        ThreadPool.GetAvailableThreads(out int available, out _);
        return most - available;
    }
}
