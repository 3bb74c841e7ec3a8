namespace Ublk.ControlPlane.Metadata;

/// <summary>One backup schedule of one volume, named or its own, with its results for that volume.</summary>
internal sealed record ScheduledBackup(VolumeRecord Volume, BackupScheduleRecord Schedule)
{
    public BackupHistory History =>
        (Schedule.Name is { } name ? Volume.NamedBackups?.GetValueOrDefault(name) : Volume.Backups) ?? new();

    /// <summary>The newest backup that is known to be in the schedule's repository.</summary>
    public BackupResultRecord? LastGood => History.UnlessLost(
        Here(History.LastGood) ?? (History.LastRun is { Problem: null } run ? Here(run) : null));

    /// <summary>The last failure in that repository, until a backup succeeds.</summary>
    public BackupResultRecord? LastFailure =>
        Here(History.LastFailure) ?? (History.LastRun is { Problem: not null } run ? run : null);

    /// <summary>The last trial restore from that repository.</summary>
    public BackupResultRecord? LastTrial => Here(History.LastTrial);

    /// <summary>
    /// Whether there is no recent good backup. A schedule that was set in the future is not excused until
    /// then.
    /// </summary>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public bool IsOverdue(long nowMs) =>
        Math.Abs(nowMs - (ScheduleRules.Believed(LastGood, nowMs)?.AtMs ?? Schedule.SinceMs)) >
            ScheduleRules.OverdueMs(Schedule.Period);

    /// <summary>The same in a later state; null if the volume or the schedule has gone.</summary>
    public ScheduledBackup? In(ClusterState state) => state.Volume(Volume.Name)?.ScheduledBackups(state)
        .FirstOrDefault(one => one.Volume.Id == Volume.Id && one.Schedule.Name == Schedule.Name);

    private BackupResultRecord? Here(BackupResultRecord? result) =>
        result?.Repository == Schedule.Repository ? result : null;
}
