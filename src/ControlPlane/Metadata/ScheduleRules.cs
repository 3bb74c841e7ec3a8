using Ublk.Common;

namespace Ublk.ControlPlane.Metadata;

/// <summary>Valid schedules, backup results and fillings.</summary>
internal static class ScheduleRules
{
    /// <summary>Most scheduled snapshots of one volume, all periods together.</summary>
    public const int MaxSnapshots = 200;

    /// <summary>Highest count of a backup retention.</summary>
    public const int MaxKept = 10_000;

    /// <summary>Longest text in a result or a filling; every node keeps it in memory.</summary>
    public const int MaxTextLength = 1000;

    /// <summary>The minutes of a day.</summary>
    public const int DayMinutes = 24 * 60;

    private const long HourMs = 3_600_000;

    // The end of the year 9999, where the calendar ends.
    private const long LatestMs = 253_402_300_799_999;

    /// <summary>Why a snapshot schedule is invalid; null if it is valid or absent.</summary>
    public static string? ProblemOf(SnapshotScheduleRecord? schedule) =>
        schedule is null || (schedule.Counts().All(count => count >= 0) &&
            schedule.Counts().Sum(count => (long)count) is >= 1 and <= MaxSnapshots)
        ? null
        : $"a schedule keeps 1 to {MaxSnapshots} snapshots in all, for example --hourly 24 --daily 7";

    /// <summary>Why a named schedule is invalid, apart from its backups; null if it is valid.</summary>
    public static string? ProblemOf(ScheduleRecord schedule)
    {
        if ((ClusterRules.ProblemOfName(schedule.Name) ?? ProblemOf(schedule.Snapshots)) is { } problem)
        {
            return problem;
        }

        if (schedule.Snapshots is null == schedule.Backups is null)
        {
            return "a schedule is for snapshots or for backups";
        }

        if (schedule is { Volumes: null } or { Volumes: [], Selector: null })
        {
            return "name a volume, or give a selector";
        }

        return schedule.Selector is null ? null : LabelSelector.ProblemOf(schedule.Selector);
    }

    public static string Unknown(string name, bool isOfBackups) =>
        isOfBackups ? $"there is no backup schedule {name}; see 'qublk backup schedule list'"
            : $"there is no snapshot schedule {name}; see 'qublk snapshot schedule list'";

    /// <summary>Why a backup schedule is invalid; null if it is valid or absent.</summary>
    public static string? ProblemOf(BackupScheduleRecord? schedule) => schedule is null ? null
        : ProblemOfRepository(schedule.Repository) ?? ProblemOf(schedule.Keep) ??
        ProblemOfZone(schedule.TimeZone) ?? StandbyRules.ProblemOfBandwidth(schedule.BytesPerSecond ?? 0) ??
        (schedule.MinuteOfDay is >= 0 and < DayMinutes && IsTime(schedule.SinceMs) &&
            Enum.IsDefined(schedule.Period)
            ? null : "the time of day is out of range: use 00:00 to 23:59") ??
        ProblemOfPaths(schedule.CredentialsFile, schedule.NamingKeyFile, schedule.Trial?.RestoreKeyFile,
            schedule.Trial?.CheckProgram, schedule.Trial?.Scratch);

    /// <summary>Why a result is invalid; null if it is valid.</summary>
    public static string? ProblemOf(BackupResultRecord? result) =>
        result is not null && IsTime(result.AtMs) && IsText(result.Repository) &&
        (result.Id is null || IsText(result.Id)) && (result.Problem is null || IsText(result.Problem))
            ? null : $"a result needs a time and a repository; a text has 1 to {MaxTextLength} characters";

    /// <summary>Why the source of a filling is invalid; null if it is valid or absent.</summary>
    public static string? ProblemOfFilling(string? source) => source is null || IsText(source)
        ? null : $"the source of a volume is named by 1 to {MaxTextLength} printable characters";

    /// <summary>A result; null if it lies in the future, where it would hold all later work back.</summary>
    /// <param name="result">The result; null for none.</param>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static BackupResultRecord? Believed(BackupResultRecord? result, long nowMs) =>
        result is null || WrongClock.IsAhead(result.AtMs, nowMs) ? null : result;

    /// <summary>
    /// The age beyond which a backup is overdue: its period, and some hours to make the next.
    /// </summary>
    public static long OverdueMs(Period period) =>
        (long)period.Length().TotalMilliseconds + ((period == Period.Hour ? 2 : 12) * HourMs);

    /// <summary>Whether a schedule's node was removed or replaced, and no other has taken over.</summary>
    public static bool IsStranded(BackupScheduleRecord schedule, ClusterState state) =>
        state.Node(schedule.Node) is not { IsMember: true };

    /// <summary>The name under which operators know a schedule's node, also after it has left.</summary>
    public static string NodeNameOf(BackupScheduleRecord schedule, ClusterState state)
    {
        static bool IsReplaced(NodeRecord node) => node.Name == ReplaceNode.NameOf(node.Id);
        NodeRecord? own = state.Nodes.FirstOrDefault(node => node.Id == schedule.Node);
        if (own is null || !IsReplaced(own))
        {
            return own?.Name ?? $"{schedule.Node}";
        }

        // It has given its name to its successor, and no record links the two.
        NodeRecord[] later = [.. state.Nodes.Where(node => node.Id > own.Id && !IsReplaced(node))];
        NodeRecord[] successors = [.. later.Where(
            node => state.Jobs.Any(job => job.Kind == JobKind.NodeReplacement && job.Subject == node.Name))];
        return later.FirstOrDefault(node => node.Address == own.Address)?.Name ??
            (successors is [var only] ? only.Name : own.Name);
    }

    /// <summary>Says that a volume's schedule is stranded.</summary>
    public static string Stranded(string volume, string node) =>
        $"volume {volume} gets no more backups: node {node}, which ran its schedule, was removed or replaced";

    /// <summary>Whether two schedules do the same, whenever they were set.</summary>
    public static bool AreAlike(BackupScheduleRecord? one, BackupScheduleRecord? other) =>
        (one is null || other is null ? one : one with { SinceMs = other.SinceMs }) == other;

    /// <summary>
    /// Whether setting a schedule would change nothing. After a failure it does: the work is due again.
    /// </summary>
    public static bool IsSettled(VolumeRecord volume, BackupScheduleRecord? wanted) =>
        AreAlike(volume.BackupSchedule, wanted) && (wanted is null ||
            (volume.Backups?.LastRun?.Problem is null &&
                (wanted.Trial is null || volume.Backups?.LastTrial?.Problem is null)));

    /// <summary>Says that a volume cannot be used yet, and what mends it.</summary>
    public static string StillFilling(VolumeRecord volume) =>
        $"volume {volume.Name} is not yet filled from {volume.Filling}; wait for the command that " +
        $"creates it, repeat that if it was cut off, or give up: qublk volume delete {volume.Name}";

    /// <summary>Any text as one line that a result can hold.</summary>
    public static string Fitted(string text)
    {
        string line = string.Concat(text.Select(letter => char.IsControl(letter) ? ' ' : letter)).Trim();
        if (line.Length == 0)
        {
            return "no reason was given";
        }

        return line.Length <= MaxTextLength ? line : $"{line[..(MaxTextLength - 3)]}...";
    }

    /// <summary>Whether a repository is in an S3 store, not a directory.</summary>
    public static bool IsS3(string repository) => repository.StartsWith("s3://", StringComparison.Ordinal);

    private static string? ProblemOfRepository(string? repository) =>
        IsText(repository) && (IsS3(repository!) || ClusterRules.IsPath(repository)) ? null
            : $"'{repository}' is not a repository: use an absolute path or s3://BUCKET/PREFIX";

    // Which zones exist differs between hosts, and all voters must judge a command alike.
    private static string? ProblemOfZone(string? zone) =>
        zone is null ||
        (IsText(zone) && zone.All(one => char.IsAsciiLetterOrDigit(one) || "/_+-".Contains(one)))
            ? null : $"'{zone}' is not a time zone: use a name such as Europe/Berlin";

    private static string? ProblemOf(BackupRetention? keep)
    {
        int[] counts = keep is null
            ? [1] : [keep.Last, keep.Hourly, keep.Daily, keep.Weekly, keep.Monthly, keep.Yearly];
        return counts.All(count => count is >= 0 and <= MaxKept) && counts.Any(count => count > 0) ? null
            : $"the counts of kept backups are 0 to {MaxKept}, and not all 0";
    }

    private static string? ProblemOfPaths(params string?[] paths) =>
        paths.FirstOrDefault(path => path is not null && !(IsText(path) && ClusterRules.IsPath(path)))
            is { } wrong ? $"'{wrong}' is not an absolute path" : null;

    private static bool IsTime(long unixMs) => unixMs is >= 0 and <= LatestMs;

    private static bool IsText(string? text) =>
        text is { Length: >= 1 and <= MaxTextLength } && !text.Any(char.IsControl);
}
