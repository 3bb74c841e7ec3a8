namespace Ublk.ControlSim;

/// <summary>The commands for the schedules of backups.</summary>
internal static class BackupVerbs
{
    public static Verb[] All { get; } =
    [
        new("backup schedule set", 2, SetOwnAsync),
        new("backup schedule set --name", 2, SetNamedAsync),
        new("backup schedule clear", 1, step => step.ChangeAsync(
            SnapshotApi.UnscheduleBackups.For(step.Name), Nothing.Value, now => now.BackupSchedule is null)),
        new("backup schedule clear --name", 1, step => step.AchieveAsync(
            SnapshotApi.DeleteBackupSchedule.For("nightly"), Nothing.Value,
            state => state.Schedules.All(one => one.Backups is null))),
        new("backup schedule run", 4, RunAsync),
        new("job cancel", 2, VolumeVerbs.CancelAsync),
        new("hours pass", 4, ScheduleVerbs.PassAsync),
    ];

    public static async Task PrepareAsync(Step step)
    {
        await SetNamedAsync(step);
        await SetOwnAsync(step);
    }

    private static BackupScheduleSettings AnySettings(Step step) => new()
    {
        Repository = step.Random.Pick(["/backups", "/offsite"]), At = "3:00", KeepLast = step.Random.Next(3),
    };

    private static Task SetOwnAsync(Step step) => step.ChangeAsync(
        SnapshotApi.ScheduleBackups.For(step.Name), AnySettings(step), now => now.BackupSchedule is not null);

    private static Task<NamedSchedule> SetNamedAsync(Step step) => step.CallAsync(
        SnapshotApi.SetBackupSchedule.For("nightly"),
        new() { Volumes = [.. step.State.Volumes.Select(one => one.Name)], Backups = AnySettings(step) });

    private static async Task RunAsync(Step step)
    {
        string volume = step.Prefer(one => one.BackupSchedule is not null);
        bool isOwn = step.Random.OneIn(2);
        JobView job = await step.CallAsync(
            SnapshotApi.RunBackupSchedule, isOwn ? new(null, volume) : new("nightly", null));
        await step.AwaitAsync(job);
        step.World.Check<BackupCheck>().RequireBackup(job, isOwn ? volume : null);
    }
}
