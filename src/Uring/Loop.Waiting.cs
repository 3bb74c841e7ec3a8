namespace Ublk.Uring;

/// <content>How a loop waits for work.</content>
public sealed partial class Loop
{
    private readonly IdlePolling _polling = new();

    /// <summary>How many waits have begun with a poll.</summary>
    public long PollCount { get; private set; }

    // Submits, and returns when there is a completion or the time is over.
    private void Wait(TimeSpan? limit)
    {
        if (!Options.Polls || limit <= TimeSpan.Zero)
        {
            Enter(limit <= TimeSpan.Zero ? 0u : 1, limit);
            return;
        }

        long began = NowNs;
        if (_polling.IsDue(began))
        {
            long limitNs = (long)Math.Min(IdlePolling.LimitNs, limit?.TotalNanoseconds ?? long.MaxValue);
            limit -= TimeSpan.FromTicks((Poll(began + limitNs) - began) / TimeSpan.NanosecondsPerTick);
        }

        if (!Ring.HasCompletion || Ring.PendingCount > 0)
        {
            Enter(limit <= TimeSpan.Zero ? 0u : 1, limit);
        }

        _polling.OnWaited(NowNs - began, Ring.HasCompletion);
    }

    // Returns the time of its end.
    private long Poll(long until)
    {
        PollCount++;
        while (true)
        {
            // The kernel posts completions only within this call.
            Enter(0, null);
            long before = NowNs;
            if (Ring.HasCompletion || before >= until)
            {
                return before;
            }

            _ = Thread.Yield();
            long after = NowNs;
            _polling.OnYielded(after - before, after);
        }
    }
}
