namespace Ublk.ControlSim;

/// <summary>The commands for the schedules of snapshots.</summary>
internal static class ScheduleVerbs
{
    private const long HourMs = 3_600_000;

    public static Verb[] All { get; } =
    [
        new("schedule set", 2, SetOwnAsync),
        new("schedule set --name", 2, SetNamedAsync),
        new("schedule clear", 2, step => step.ChangeAsync(
            SnapshotApi.UnscheduleSnapshots.For(step.Name), Nothing.Value,
            now => now.SnapshotSchedule is null)),
        new("schedule clear --name", 2, step => step.AchieveAsync(
            SnapshotApi.DeleteSnapshotSchedule.For("gold"), Nothing.Value,
            state => state.Schedules.All(one => one.Snapshots is null))),
        new("hours pass", 6, PassAsync),
        new("the leader's clock leaps", 2, LeapAsync),
    ];

    public static async Task PrepareAsync(Step step)
    {
        await SnapshotVerbs.PrepareAsync(step);
        await SetNamedAsync(step);
        await SetOwnAsync(step);
        await BackupVerbs.PrepareAsync(step);
        await PassAsync(step);
    }

    private static SnapshotScheduleSettings AnyRules(Step step) => step.Random.OneIn(2)
        ? new(Hourly: step.Random.Next(1, 3)) : new(step.Random.Next(2), Daily: step.Random.Next(1, 4));

    public static Task SetOwnAsync(Step step) => step.ChangeAsync(
        SnapshotApi.ScheduleSnapshots.For(step.Name), AnyRules(step),
        now => now.SnapshotSchedule is not null);

    private static Task<NamedSchedule> SetNamedAsync(Step step) => step.CallAsync(
        SnapshotApi.SetSnapshotSchedule.For("gold"),
        new() { Volumes = [step.Name], Snapshots = AnyRules(step) });

    // Only the calendar moves. A wrong clock is believed after two days, so no day passes during a leap.
    public static Task PassAsync(Step step)
    {
        bool isLeaping = step.Cluster.Hosts.Exists(host => host.Daemon?.Time.OffsetMs > 24 * HourMs);
        step.World.Clock.LeapMs += step.Random.Pick([1, 1, isLeaping ? 1 : 24]) * HourMs;
        step.World.Trace?.Invoke($"it is {step.World.Time.GetUtcNow():u}");
        return step.World.Time.DelayAsync(3000);
    }

    // For longer than the scheduler sleeps. Each leap lands earlier than the one before, because a second
    // leap further ahead looks like a cluster that was off twice.
    private static async Task LeapAsync(Step step)
    {
        World world = step.World;
        var leap = new Fault("leap of the clock", disk =>
        {
            LocalTime? time = disk.Host.Daemon?.Time;
            time?.OffsetMs = (5000 * 24 * HourMs) - (world.NowMs * 24 * HourMs / 1000);
            return () => time?.OffsetMs = 0;
        });
        Host leader = step.Cluster.Leader?.Host ?? step.Cluster.Hosts[0];
        await leap.RunCountedAsync(leader.Disks[0], lastsMs: 12_000);
    }
}
