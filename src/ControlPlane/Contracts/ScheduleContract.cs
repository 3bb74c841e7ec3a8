using System.Text.Json.Serialization;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// How many scheduled snapshots of a volume are kept, 1 to 200 in all; 0 takes none of that kind.
/// </summary>
/// <param name="Hourly">One for each hour.</param>
/// <param name="Daily">One for each day.</param>
/// <param name="Weekly">One for each week.</param>
internal sealed record SnapshotScheduleSettings(int Hourly = 0, int Daily = 0, int Weekly = 0)
{
    /// <summary>One for each month; null for none.</summary>
    public int? Monthly { get; init; }

    /// <summary>One for each year; null for none.</summary>
    public int? Yearly { get; init; }
}

/// <summary>What the snapshot schedules of a volume achieve together.</summary>
/// <param name="Count">The scheduled snapshots that it has, with those of schedules that have ended.</param>
/// <param name="Wanted">The most that its schedules keep.</param>
/// <param name="IsOverdue">Whether it has none, or the newest is older than its schedules allow.</param>
internal sealed record ScheduledSnapshotsView(int Count, int Wanted, bool IsOverdue)
{
    /// <summary>When the newest was taken; null if there is none.</summary>
    public DateTimeOffset? NewestAt { get; init; }

    /// <summary>How many fit; null unless they are known to be full copies.</summary>
    public SnapshotFit? Fit { get; init; }

    /// <summary>Says that fewer than half are kept, or can be kept; null otherwise.</summary>
    public string? Shortfall { get; init; }
}

/// <summary>How many full copies of a volume fit, if no other volume's schedule shares the disk.</summary>
/// <param name="Node">The node that limits how many of them are safe.</param>
/// <param name="CopyBytes">The most that one takes: the space of the volume's image.</param>
/// <param name="SpaceBytes">What scheduled snapshots may take there.</param>
/// <param name="Count">How many fit.</param>
internal sealed record SnapshotFit(string Node, long CopyBytes, long SpaceBytes, long Count);

/// <summary>A schedule that has a name, for any number of volumes.</summary>
internal sealed record NamedSchedule
{
    /// <summary>Its name among the schedules of its kind. Ignored in a request.</summary>
    public string? Name { get; init; }

    /// <summary>The volumes that it names.</summary>
    public IReadOnlyList<string>? Volumes { get; init; }

    /// <summary>
    /// KEY=VALUE, KEY!=VALUE or KEY, with commas: it is also for all volumes with these labels.
    /// </summary>
    public string? Selector { get; init; }

    /// <summary>The snapshots that it keeps; null for a backup schedule.</summary>
    public SnapshotScheduleSettings? Snapshots { get; init; }

    /// <summary>The backups that it makes; null for a snapshot schedule.</summary>
    public BackupScheduleSettings? Backups { get; init; }

    /// <summary>All volumes that it is for now. Only in the list of schedules.</summary>
    public IReadOnlyList<string>? Matches { get; init; }

    /// <summary>
    /// How its last run for a volume has ended; null before the first. Only in that volume.
    /// </summary>
    public BackupOutcome? LastRun { get; init; }

    public bool Covers(VolumeView volume) => Volumes?.Contains(volume.Name, StringComparer.Ordinal) == true ||
        (Selector is not null && LabelSelector.Matches(Selector, volume.Labels));
}

/// <summary>Regular backups. All paths are absolute, and on the node that runs it.</summary>
internal sealed record BackupScheduleSettings
{
    /// <summary>A directory, or s3://BUCKET/PREFIX.</summary>
    public required string Repository { get; init; }

    /// <summary>How often; null for each day.</summary>
    public Period? Every { get; init; }

    /// <summary>The time of day, HH:MM; of an hourly schedule only the minutes count.</summary>
    public required string At { get; init; }

    /// <summary>The zone of that time, such as Europe/Berlin; null for UTC.</summary>
    public string? TimeZone { get; init; }

    /// <summary>The most bytes a second to and from the repository; null for no limit.</summary>
    public long? LimitBytesPerSecond { get; init; }

    /// <summary>The node that runs it; in a request, the node that receives it, or null.</summary>
    public string? Node { get; init; }

    /// <summary>
    /// True if that node was removed or replaced, so that nothing runs the schedule. Ignored in a request.
    /// </summary>
    public bool? IsStranded { get; init; }

    /// <summary>How many of the newest backups are kept. If no count is above 0, all are kept.</summary>
    public int KeepLast { get; init; }

    /// <summary>For how many hours one backup is kept; null for none.</summary>
    public int? KeepHourly { get; init; }

    /// <summary>For how many days one backup is kept.</summary>
    public int KeepDaily { get; init; }

    /// <summary>For how many weeks one backup is kept.</summary>
    public int KeepWeekly { get; init; }

    /// <summary>For how many months one backup is kept.</summary>
    public int KeepMonthly { get; init; }

    /// <summary>For how many years one backup is kept; null for none.</summary>
    public int? KeepYearly { get; init; }

    /// <summary>Whether the newest backup is restored on trial once a month.</summary>
    public bool TrialRestore { get; init; }

    /// <summary>The file with the key of an encrypted repository, for the trial restore.</summary>
    public string? KeyFile { get; init; }

    /// <summary>The program that checks the image of a trial restore.</summary>
    public string? CheckProgram { get; init; }

    /// <summary>The directory for a trial restore's image; null for one in the node's directory.</summary>
    public string? Scratch { get; init; }

    /// <summary>The file with the key that names an encrypted repository's chunks.</summary>
    public string? NamingKeyFile { get; init; }

    /// <summary>The file with the endpoint and the keys of S3.</summary>
    public string? CredentialsFile { get; init; }

    /// <summary>Whether the volume hook freezes the filesystem around the cut.</summary>
    public bool Freeze { get; init; }
}

/// <summary>A backup schedule that is to run now. Give one of the two.</summary>
/// <param name="Schedule">The name of a schedule.</param>
/// <param name="Volume">The volume whose own schedule it is.</param>
internal sealed record BackupRunRequest(string? Schedule = null, string? Volume = null);

/// <summary>What one backup schedule has achieved for a volume, in its own repository.</summary>
/// <param name="Repository">That repository.</param>
/// <param name="IsOverdue">Whether the last good backup there is older than the schedule allows.</param>
internal sealed record ScheduledBackupsView(string Repository, bool IsOverdue)
{
    /// <summary>The schedule's name; null for the volume's own.</summary>
    public string? Schedule { get; init; }

    /// <summary>The last good backup; null if none is known.</summary>
    public BackupOutcome? LastBackup { get; init; }

    /// <summary>The last failure there; null if there is none, or a good backup has followed.</summary>
    public BackupOutcome? LastFailure { get; init; }

    /// <summary>The last trial restore, good or not; null for none.</summary>
    public BackupOutcome? LastTrialRestore { get; init; }
}

/// <summary>How a backup or a trial restore has ended. A text has 1 to 1000 characters.</summary>
internal sealed record BackupOutcome
{
    /// <summary>The repository.</summary>
    public required string Repository { get; init; }

    /// <summary>Whether it was a trial restore.</summary>
    public bool IsTrial { get; init; }

    /// <summary>Whether it tells of the volume's newest damaged backup, or that there is none.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsCheck { get; init; }

    /// <summary>The backup's name in the repository; null if it failed before it had one.</summary>
    public string? Backup { get; init; }

    /// <summary>
    /// The moment that a backup holds, or when the attempt ended; in a request, null for now.
    /// </summary>
    public DateTimeOffset? At { get; init; }

    /// <summary>The data that the backup holds; null if unknown.</summary>
    public long? DataBytes { get; init; }

    /// <summary>Why it failed; null if it succeeded.</summary>
    public string? Problem { get; init; }
}
