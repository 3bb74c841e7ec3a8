using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>For how many periods of each length a volume keeps one scheduled snapshot.</summary>
/// <param name="Hourly">Hours; 0 for none.</param>
/// <param name="Daily">Days; 0 for none.</param>
/// <param name="Weekly">Weeks; 0 for none.</param>
internal sealed record SnapshotScheduleRecord(int Hourly, int Daily, int Weekly)
{
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Monthly { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Yearly { get; init; }

    /// <summary>The count of each <see cref="Period"/>, in its order.</summary>
    public int[] Counts() => [Hourly, Daily, Weekly, Monthly, Yearly];

    /// <param name="name">The schedule's name; empty for a volume's own.</param>
    public IEnumerable<RetentionRule> Rules(string name = "") => Counts()
        .Select((count, period) => new RetentionRule(name, (Period)period, count))
        .Where(rule => rule.Count > 0);
}

/// <summary>One count of a snapshot schedule: it keeps the first snapshot of that many periods.</summary>
/// <param name="Schedule">The schedule's name; empty for a volume's own.</param>
internal sealed record RetentionRule(string Schedule, Period Period, int Count)
{
    /// <summary>Whether two are the same rule, whatever their counts are.</summary>
    public bool Is(RetentionRule other) => Schedule == other.Schedule && Period == other.Period;
}

/// <summary>The backups that are kept: the newest, and one for so many periods of each length.</summary>
internal sealed record BackupRetention(int Last, int Daily, int Weekly, int Monthly)
{
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Hourly { get; init; }

    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public int Yearly { get; init; }

    /// <summary>The names of the counts that are above 0. Manifests store them.</summary>
    public IEnumerable<string> Kinds() => ((int[])[Last, Hourly, Daily, Weekly, Monthly, Yearly])
        .Zip(["last", "hourly", "daily", "weekly", "monthly", "yearly"])
        .Where(kind => kind.First > 0).Select(kind => kind.Second);
}

/// <summary>The monthly trial restore of a schedule. Paths are on the node that runs it.</summary>
internal sealed record TrialSettings
{
    /// <summary>The file with the key that opens an encrypted repository; null for none.</summary>
    public string? RestoreKeyFile { get; init; }

    /// <summary>A program that checks the restored image; null for none.</summary>
    public string? CheckProgram { get; init; }

    /// <summary>The directory for the restored image; null for one in the node's directory.</summary>
    public string? Scratch { get; init; }
}

/// <summary>
/// Regular backups. Every node has this record, so it names the files with secrets, never a secret.
/// </summary>
internal sealed record BackupScheduleRecord
{
    /// <summary>A directory on <see cref="Node"/>, or s3://BUCKET/PREFIX.</summary>
    public required string Repository { get; init; }

    /// <summary>The name of its <see cref="ScheduleRecord"/>; null for a volume's own.</summary>
    public string? Name { get; init; }

    [JsonIgnore]
    public Period Period => Every ?? Period.Day;

    /// <summary>The period as it is stored; null for a day.</summary>
    public Period? Every { get; init; }

    /// <summary>
    /// The time of day, in minutes after midnight; of an hourly one only the minutes count.
    /// </summary>
    public required int MinuteOfDay { get; init; }

    /// <summary>The IANA name of that time's zone; null for UTC.</summary>
    public string? TimeZone { get; init; }

    /// <summary>The limit on the traffic with the repository; null for none.</summary>
    public long? BytesPerSecond { get; init; }

    /// <summary>The node that runs it.</summary>
    public required uint Node { get; init; }

    /// <summary>When it was set, as Unix time in milliseconds.</summary>
    public required long SinceMs { get; init; }

    /// <summary>What is kept after each backup; null keeps everything.</summary>
    public BackupRetention? Keep { get; init; }

    /// <summary>The monthly trial restore; null for none.</summary>
    public TrialSettings? Trial { get; init; }

    /// <summary>The file with the endpoint and keys of an S3 store; null for none.</summary>
    public string? CredentialsFile { get; init; }

    /// <summary>The file with the key that names an encrypted repository's chunks; null for none.</summary>
    public string? NamingKeyFile { get; init; }

    /// <summary>Whether the filesystem is frozen for the cut.</summary>
    public bool Freezes { get; init; }
}

/// <summary>How a backup or a trial restore ended.</summary>
/// <param name="AtMs">When, as Unix time in milliseconds.</param>
internal sealed record BackupResultRecord(long AtMs, string Repository)
{
    /// <summary>The backup's name in the repository; null if unknown.</summary>
    public string? Id { get; init; }

    /// <summary>Why it failed; null on success.</summary>
    public string? Problem { get; init; }

    /// <summary>Whether an operator has ended it, so that it is not tried again before its time.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool IsCancelled { get; init; }

    /// <summary>The data that the backup holds; null if unknown.</summary>
    public long? DataBytes { get; init; }
}

/// <summary>What the cluster knows of a volume's backups. The repository has the whole list.</summary>
internal sealed record BackupHistory
{
    /// <summary>The last backup that succeeded, scheduled or not.</summary>
    public BackupResultRecord? LastGood { get; init; }

    /// <summary>The last backup that failed, scheduled or not, until one succeeds.</summary>
    public BackupResultRecord? LastFailure { get; init; }

    /// <summary>The last trial restore, good or not.</summary>
    public BackupResultRecord? LastTrial { get; init; }

    /// <summary>For each repository, the newest backup that is known to be damaged; null for none.</summary>
    public IReadOnlyList<BackupResultRecord>? Damaged { get; init; }

    /// <summary>The schedule's last run, good or not; null if it has not run into this repository.</summary>
    public BackupResultRecord? LastRun { get; init; }

    /// <summary>The schedule's runs that have failed in a row.</summary>
    public int FailedRuns { get; init; }

    /// <summary>A good result; null if a later failure says that its backup is damaged or deleted.</summary>
    public BackupResultRecord? UnlessLost(BackupResultRecord? good) =>
        good?.Id is { } backup && (backup, good.Repository) == (LastFailure?.Id, LastFailure?.Repository)
            ? null : good;

    /// <summary>The last good backup if it is lost. Later failures name it, so that it stays so.</summary>
    public string? LostIn(string repository) =>
        LastGood?.Repository == repository && UnlessLost(LastGood) is null ? LastGood.Id : null;

    /// <summary>The history after a result.</summary>
    /// <param name="schedule">Its schedule; null for none.</param>
    public BackupHistory After(BackupWork work, BackupResultRecord result, BackupScheduleRecord? schedule) =>
        work switch
        {
            BackupWork.Backup when result.Problem is null =>
                this with { LastGood = result, LastFailure = null },
            BackupWork.Backup => this with { LastFailure = result },
            BackupWork.Trial => this with { LastTrial = result },
            BackupWork.Check => AfterCheck(result),

            // Not if it is sent again, or if the schedule was changed while it ran.
            BackupWork.Run when result != LastRun && result.Repository == schedule?.Repository => this with
            {
                LastRun = result,
                LastFailure = result.Problem is null ? LastFailure : result,
                FailedRuns = result.Problem is null ? 0 : FailedRuns + 1,
            },
            _ => this,
        };

    /// <summary>
    /// The history when its schedule is set anew. A failed run is due again; so is any on another node, where
    /// the same path is another directory.
    /// </summary>
    public BackupHistory After(BackupScheduleRecord? former, BackupScheduleRecord? next) => this with
    {
        LastRun = LastRun is { Problem: null } && LastRun.Repository == next?.Repository &&
            former?.Node == next.Node
            ? LastRun : null,
        FailedRuns = 0,
    };

    // A check without a problem names the damaged backup if that is whole again, and none if it is gone.
    private BackupHistory AfterCheck(BackupResultRecord check)
    {
        const int MostRepositories = 16;
        ILookup<bool, BackupResultRecord> isThere =
            (Damaged ?? []).ToLookup(one => one.Repository == check.Repository);
        BackupResultRecord[] others = [.. isThere[false].TakeLast(MostRepositories - 1)];
        if (check.Problem is not null)
        {
            return this with { Damaged = [.. others, check] };
        }

        BackupResultRecord? failure = LastFailure;
        if (failure is { Id: { } lost } && (lost, failure.Repository) == (check.Id, check.Repository))
        {
            bool isOnlyDamage = isThere[true].Any(one => one.Problem == failure.Problem);
            failure = isOnlyDamage ? null : failure with { Id = null };
        }

        return this with { Damaged = others is [] ? null : others, LastFailure = failure };
    }
}

/// <summary>What a <see cref="BackupResultRecord"/> is the result of.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<BackupWork>))]
internal enum BackupWork
{
    /// <summary>One backup.</summary>
    Backup,
    /// <summary>A trial restore.</summary>
    Trial,
    /// <summary>A run of the schedule: a backup, and the pruning after it.</summary>
    Run,
    /// <summary>A look at the volume's stored backups.</summary>
    Check,
}

/// <summary>Sets a volume's snapshot schedule.</summary>
/// <param name="Schedule">The schedule; null for none.</param>
internal sealed record ScheduleSnapshots(string Volume, SnapshotScheduleRecord? Schedule)
    : ClusterCommand, INamesVolume;

/// <summary>Sets a volume's backup schedule. A run or trial restore that had failed is due again.</summary>
/// <param name="Schedule">The schedule; null for none.</param>
internal sealed record ScheduleBackups(string Volume, BackupScheduleRecord? Schedule)
    : ClusterCommand, INamesVolume;

/// <summary>Records a result in a volume's <see cref="BackupHistory"/>.</summary>
/// <param name="Id">Its identifier, because the name may be another volume's by now.</param>
internal sealed record RecordBackup(string Volume, string Id, BackupWork Work, BackupResultRecord Result)
    : ClusterCommand, INamesVolume
{
    /// <summary>The named schedule whose work it was; null for none.</summary>
    public string? Schedule { get; init; }
}

/// <summary>A volume has all the data of its source; see <see cref="VolumeRecord.Filling"/>.</summary>
/// <param name="Id">Its identifier, because the name may be another volume's by now.</param>
internal sealed record EndFilling(string Volume, string Id) : ClusterCommand, INamesVolume;
