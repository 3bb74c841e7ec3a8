namespace Ublk.ControlPlane.Metadata;

/// <summary>
/// A schedule of snapshots, or of backups, for any number of volumes. Each kind has names of its own.
/// </summary>
/// <param name="Volumes">The IDs of the volumes that it names.</param>
/// <param name="Selector">Chooses further volumes, now and later; null for none.</param>
internal sealed record ScheduleRecord(string Name, IReadOnlyList<string> Volumes, string? Selector)
{
    /// <summary>Most named schedules of a cluster.</summary>
    public const int MaxCount = 100;

    public SnapshotScheduleRecord? Snapshots { get; init; }

    public BackupScheduleRecord? Backups { get; init; }

    public bool Is(string name, bool isOfBackups) => Name == name && Backups is not null == isOfBackups;

    public bool AppliesTo(VolumeRecord volume) => Volumes.Contains(volume.Id, StringComparer.Ordinal) ||
        (Selector is not null && !DrillVolume.Is(volume) &&
            LabelSelector.Matches(Selector, volume.Policies.Labels));
}

/// <summary>Sets or clears a named schedule.</summary>
/// <param name="Schedule">Null clears it.</param>
internal sealed record SetSchedule(string Name, bool IsOfBackups, ScheduleRecord? Schedule) : ClusterCommand;

/// <summary>Gives a backup schedule to another node, unless it has changed meanwhile.</summary>
/// <param name="Owner">The ID of the volume whose own schedule it is; null for a named one.</param>
internal sealed record MoveBackups(string? Owner, BackupScheduleRecord Former, uint Node) : ClusterCommand;

/// <summary>What a volume's own schedules and the named ones ask of it together.</summary>
internal static class NamedSchedules
{
    /// <summary>All schedules that are for a volume. Its own come first, and have an empty name.</summary>
    public static IEnumerable<ScheduleRecord> SchedulesIn(this VolumeRecord volume, ClusterState state)
    {
        if (volume.SnapshotSchedule is { } snapshots)
        {
            yield return new("", [volume.Id], Selector: null) { Snapshots = snapshots };
        }

        if (volume.BackupSchedule is { } backups)
        {
            yield return new("", [volume.Id], Selector: null) { Backups = backups };
        }

        foreach (ScheduleRecord named in state.Schedules.Where(one => one.AppliesTo(volume)))
        {
            yield return named;
        }
    }

    /// <summary>The rules of all its snapshot schedules.</summary>
    public static IReadOnlyList<RetentionRule> RetentionRules(this VolumeRecord volume, ClusterState state) =>
        [.. volume.SchedulesIn(state).SelectMany(one => one.Snapshots?.Rules(one.Name) ?? [])];

    public static IReadOnlyList<ScheduledBackup> ScheduledBackups(
        this VolumeRecord volume, ClusterState state) =>
    [
        .. from one in volume.SchedulesIn(state)
           where one.Backups is not null
           select new ScheduledBackup(volume, one.Backups!),
    ];
}
