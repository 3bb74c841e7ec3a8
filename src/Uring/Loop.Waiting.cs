using Ublk.Uring.Native;

namespace Ublk.Uring;

/// <content>How a loop waits for work, and how much of its time it works.</content>
public sealed partial class Loop
{
    private readonly IdlePolling _polling = new();
    private readonly LoopLoad _load;

    // The thread's processor time before the loop began, and in polls that found nothing.
    private long _idleNs = ThreadClock.UsedNs;

    /// <summary>
    /// The processor time that it has used, without polls that found nothing. Up to 0.1 s of its latest work
    /// are not counted yet. Any thread.
    /// </summary>
    public long BusyNs => _load.BusyNs;

    /// <summary>The share of about the last 10 s in which it was busy, from 0 to 1. Any thread.</summary>
    public double BusyShare => _load.ShareAt(NowNs);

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
        long? idleFrom = null;
        while (true)
        {
            // The kernel posts completions only within this call.
            Enter(0, null);
            long before = NowNs;
            if (Ring.HasCompletion || before >= until)
            {
                return before;
            }

            // The wall clock would also count the time that other threads get from the yield.
            idleFrom ??= ThreadClock.UsedNs;
            _ = Thread.Yield();
            long usedNs = ThreadClock.UsedNs;
            _idleNs += usedNs - idleFrom.Value;
            idleFrom = usedNs;

            long after = NowNs;
            _polling.OnYielded(after - before, after);
        }
    }
}
