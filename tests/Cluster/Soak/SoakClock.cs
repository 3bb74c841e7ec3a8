namespace Ublk.Tests.Cluster.Soak;

/// <summary>The date of all hosts. It runs at its real speed between its steps.</summary>
internal sealed class SoakClock
{
    private readonly DateTimeOffset _first = new(DateTime.UtcNow.Date.AddDays(1), TimeSpan.Zero);
    private readonly List<TestNode> _nodes = [];
    private TimeSpan _ahead;

    public SoakClock() => _ahead = AheadFor(_first.AddHours(12));

    public DateTimeOffset Now => DateTimeOffset.UtcNow + _ahead;

    /// <summary>When the present day began.</summary>
    public DateTimeOffset Midnight => _first.AddDays(Day);

    /// <summary>The age of the cluster, which was made on day 0.</summary>
    public int Day => (Now - _first).Days;

    /// <summary>Whether a time is of today, and not from a clock that was ahead.</summary>
    public bool IsToday(DateTimeOffset? time) => time >= Midnight && !IsAhead(time.Value);

    public bool IsAhead(DateTimeOffset time) => time > Now.AddHours(1);

    public void Add(TestNode node)
    {
        _nodes.Add(node);
        node.MoveClock(_ahead);
    }

    /// <summary>Steps all clocks, and waits until every running program has the new time.</summary>
    public Task StepToAsync(DateTimeOffset time)
    {
        _ahead = AheadFor(time);
        _nodes.ForEach(node => node.MoveClock(_ahead));
        return Task.Delay(FakeClock.Lag);
    }

    /// <summary>Gives one host a clock with this error, until the next step.</summary>
    public Task SetErrorAsync(TestNode node, TimeSpan error)
    {
        node.MoveClock(_ahead + error);
        return Task.Delay(FakeClock.Lag);
    }

    // The daemons get whole seconds.
    private static TimeSpan AheadFor(DateTimeOffset time) =>
        TimeSpan.FromSeconds(Math.Ceiling((time - DateTimeOffset.UtcNow).TotalSeconds));
}
