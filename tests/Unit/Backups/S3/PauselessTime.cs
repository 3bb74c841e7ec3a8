namespace Ublk.Tests.Unit.Backups.S3;

/// <summary>The real clock, but pauses take no time, and a time limit ends only when asked to.</summary>
internal sealed class PauselessTime : TimeProvider
{
    private volatile ITimer? _limit;

    /// <summary>Ends the time limit of the newest request.</summary>
    public void EndLimit() => _limit!.Change(TimeSpan.Zero, Timeout.InfiniteTimeSpan);

    public override ITimer CreateTimer(
        TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        dueTime < TimeSpan.FromSeconds(45) ? base.CreateTimer(callback, state, TimeSpan.Zero, period)
            : _limit = base.CreateTimer(callback, state, Timeout.InfiniteTimeSpan, period);
}
