namespace Ublk.ControlSim;

/// <summary>
/// Virtual time. It advances only when the thread pool's one worker has nothing else to do.
/// </summary>
internal sealed class Clock : IThreadPoolWorkItem
{
    private readonly PriorityQueue<(LocalTime Owner, Action Act), (long Ms, long Order)> _due = new();
    private readonly TaskCompletionSource _stopped = new();
    private bool _isStopping;

    public long NowMs { get; private set; }

    /// <summary>How far all calendars were moved on, for the sake of schedules.</summary>
    public long LeapMs { get; set; }

    /// <summary>How many events have been scheduled.</summary>
    public long Events { get; private set; }

    public void Schedule(LocalTime owner, long ms, Action act) =>
        _due.Enqueue((owner, act), (NowMs + ms, Events++));

    public Task RunAsync()
    {
        _ = ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        return _stopped.Task;
    }

    public void Stop() => _isStopping = true;

    public void Execute()
    {
        while (ThreadPool.PendingWorkItemCount == 0)
        {
            if (_isStopping || !_due.TryDequeue(out var next, out var at))
            {
                _stopped.SetResult();
                return;
            }

            NowMs = at.Ms;
            next.Owner.Run(next.Act);
        }

        _ = ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
    }
}

/// <summary>The time of one process. Its events wait while it is frozen, and end when it is dead.</summary>
internal sealed class LocalTime(Clock clock, Action<Exception> onDefect) : TimeProvider
{
    private static readonly DateTimeOffset s_start = new(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private List<Action>? _deferred;

    public bool IsDead { get; set; }

    public bool IsRunning => !IsDead && _deferred is null;

    /// <summary>How far its calendar is wrong.</summary>
    public long OffsetMs { get; set; }

    public override long TimestampFrequency => 1000;

    public override long GetTimestamp() => clock.NowMs;

    public override DateTimeOffset GetUtcNow() =>
        s_start.AddMilliseconds(clock.NowMs + clock.LeapMs + OffsetMs);

    public override ITimer CreateTimer(
        TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new Alarm(this, callback, state);
        _ = timer.Change(dueTime, period);
        return timer;
    }

    public void After(long ms, Action act) => clock.Schedule(this, ms, act);

    public Task DelayAsync(long ms)
    {
        var due = new TaskCompletionSource();
        After(ms, due.SetResult);
        return due.Task;
    }

    public void Freeze() => _deferred ??= [];

    public void Thaw()
    {
        _deferred?.ForEach(act => After(0, act));
        _deferred = null;
    }

    public void Run(Action act)
    {
        if (!IsRunning)
        {
            _deferred?.Add(act);
            return;
        }

        try
        {
            act();
        }
        catch (Exception defect)
        {
            onDefect(defect);
        }
    }

    private sealed class Alarm(LocalTime time, TimerCallback callback, object? state) : ITimer
    {
        private int _setting;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            int setting = ++_setting;
            if (dueTime != Timeout.InfiniteTimeSpan)
            {
                time.After((long)dueTime.TotalMilliseconds, Ring);
            }

            return true;

            void Ring()
            {
                if (setting != _setting)
                {
                    return;
                }

                if (period > TimeSpan.Zero)
                {
                    time.After((long)period.TotalMilliseconds, Ring);
                }

                callback(state);
            }
        }

        public void Dispose() => _setting++;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return default;
        }
    }
}

/// <summary>Wakes all who wait for the next change of something.</summary>
internal sealed class Signal
{
    private TaskCompletionSource? _next;

    public Task Next => (_next ??= new(TaskCreationOptions.RunContinuationsAsynchronously)).Task;

    public void Raise()
    {
        _next?.SetResult();
        _next = null;
    }
}
