using Microsoft.Extensions.Time.Testing;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>A clock that can be set back. Its timers fire only when a test advances them.</summary>
internal sealed class SetClock(DateTimeOffset start) : TimeProvider
{
    public DateTimeOffset Now { get; set; } = start;

    public FakeTimeProvider Timers { get; } = new();

    public override DateTimeOffset GetUtcNow() => Now;

    public override ITimer CreateTimer(
        TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        Timers.CreateTimer(callback, state, dueTime, period);
}
