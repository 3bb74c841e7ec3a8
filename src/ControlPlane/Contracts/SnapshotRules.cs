using System.Globalization;
using Ublk.ControlPlane.Metadata;
using Ublk.Replication.Snapshots;
using Ublk.Replication.State;
using static Ublk.ControlPlane.Contracts.RequestRules;

namespace Ublk.ControlPlane.Contracts;

/// <summary>
/// Validates requests about snapshots, readings, schedules and fillings, as <see cref="RequestRules"/> does.
/// </summary>
internal static class SnapshotRules
{
    private const int MaxIdLength = 128;
    private const int SmallestBlock = 512;

    /// <summary>The name of a snapshot, without its volume.</summary>
    public static string SnapshotName(string? name) =>
        ClusterRules.ProblemOfSnapshotName(name) is { } problem ? throw Wrong($"snapshot: {problem}") : name!;

    /// <summary>Reads VOLUME@NAME.</summary>
    public static (string Volume, string Name) Snapshot(string text) =>
        text.Split('@') is [var volume, var name] ? (Volume(volume), SnapshotName(name))
            : throw Wrong($"'{text}' is not a snapshot: use VOLUME@NAME", "see 'qublk snapshot list'");

    /// <summary>Reads VOLUME@NAME for a kept snapshot, or VOLUME for a temporary cut.</summary>
    public static ReadingRequest Source(string text) =>
        text.Contains('@', StringComparison.Ordinal) && Snapshot(text) is var (volume, name)
            ? new ReadingRequest { Volume = volume, Snapshot = name }
            : new ReadingRequest { Volume = Volume(text) };

    /// <summary>Reads a mark.</summary>
    public static ChangeMark Mark(string? text) => ChangeMark.TryParse(text, out ChangeMark mark) ? mark
        : throw Wrong(
            $"'{text}' is not a mark: it has 80 hexadecimal digits", "see 'qublk snapshot show VOLUME@NAME'");

    /// <summary>The name of a reading.</summary>
    public static string Reading(string? id) =>
        id is { Length: >= 1 and <= MaxIdLength } && char.IsAsciiLetterOrDigit(id[0]) &&
        id.All(letter => char.IsAsciiLetterLower(letter) || letter is (>= '0' and <= '9') or '-' or '.')
            ? id : throw Wrong($"'{id}' is not a reading", "use the id that opening it has returned");

    /// <summary>The name of a filling, which is its volume's ID.</summary>
    public static string Fill(string? id) =>
        ClusterRules.IsId(id) ? id! : throw Wrong($"id: '{id}' is not a volume's 32 hexadecimal digits");

    /// <summary>A number of bytes in a path.</summary>
    public static long Bytes(string member, string? text) =>
        long.TryParse(text, NumberStyles.None, null, out long bytes) ? bytes
            : throw Wrong($"{member}: '{text}' is not a number of bytes");

    /// <summary>Checks a read or a write; the volume's size and block are checked later.</summary>
    /// <param name="mostBytes">The longest one.</param>
    public static void Range(long offsetBytes, long lengthBytes, int mostBytes)
    {
        InRange("length", lengthBytes, SmallestBlock, mostBytes);
        InRange("offset", offsetBytes, 0, long.MaxValue - lengthBytes);
        if ((offsetBytes | lengthBytes) % SmallestBlock != 0)
        {
            throw Wrong($"{lengthBytes} bytes at {offsetBytes} are not whole blocks");
        }
    }

    /// <summary>Reads HH:MM as minutes after midnight.</summary>
    public static int MinuteOfDay(string? text) =>
        TimeOnly.TryParseExact(text, "H:mm", CultureInfo.InvariantCulture, DateTimeStyles.None, out var time)
            && !text.StartsWith("24", StringComparison.Ordinal) // The parser reads 24:00 as 00:00.
            ? (time.Hour * 60) + time.Minute
            : throw Wrong($"at: '{text}' is not a time of day: use 00:00 to 23:59");

    public static SnapshotRequest Checked(SnapshotRequest request)
    {
        Group(request.Volumes);
        Optional(request.Name, SnapshotName);
        Optional(request.Node, RequestRules.Node);
        InRange("copies", request.Copies ?? 1, 1, QuorumRule.MaxReplicas);
        return request;
    }

    public static RollbackRequest Checked(RollbackRequest request)
    {
        Group([.. request.Snapshots.Select(text => Snapshot(text ?? "").Volume)]);
        return request;
    }

    public static RefillRequest Checked(RefillRequest request)
    {
        Group([.. request.Volumes.Select(one => one?.Volume ?? "")]);
        Refuse("backup", request.Volumes.Select(one => ScheduleRules.ProblemOfFilling(one.Backup ?? ""))
            .FirstOrDefault(problem => problem is not null));
        return request;
    }

    public static ReadingRequest Checked(ReadingRequest request)
    {
        Volume(request.Volume);
        Optional(request.Snapshot, SnapshotName);
        Optional(request.Node, RequestRules.Node);
        return request.Snapshot is null || request is { Freeze: false, Local: false, Node: null } ? request
            : throw Wrong(
                $"{request.Volume}@{request.Snapshot} is already taken",
                "freeze, local and node are for reading a volume as it is now");
    }

    public static GroupReadingRequest Checked(GroupReadingRequest request)
    {
        Group(request.Volumes);
        Optional(request.Node, RequestRules.Node);
        return request;
    }

    public static RangeRequest Checked(RangeRequest request)
    {
        InRange("fromBytes", request.FromBytes, 0, long.MaxValue);
        return request.Since is null ? request : request with { Since = Mark(request.Since).ToString() };
    }

    public static SnapshotScheduleSettings Checked(SnapshotScheduleSettings schedule)
    {
        Refuse("schedule", ScheduleRules.ProblemOf(RecordOf(schedule)));
        return schedule;
    }

    public static NamedSchedule Checked(NamedSchedule schedule, bool isOfBackups)
    {
        if (!isOfBackups && schedule is { Snapshots: { } snapshots, Backups: null })
        {
            _ = Checked(snapshots);
        }
        else if (isOfBackups && schedule is { Snapshots: null, Backups: { } backups })
        {
            _ = Checked(backups);
        }
        else
        {
            throw Wrong(isOfBackups ? "give backups, and no snapshots" : "give snapshots, and no backups");
        }

        Refuse("selector", schedule.Selector is { } selector ? LabelSelector.ProblemOf(selector) : null);
        return (schedule.Volumes ?? []).Select(Volume).ToArray() is [] && schedule.Selector is null
            ? throw Wrong("name a volume, or give a selector") : schedule;
    }

    public static SnapshotScheduleRecord RecordOf(SnapshotScheduleSettings schedule) =>
        new(schedule.Hourly, schedule.Daily, schedule.Weekly)
        {
            Monthly = schedule.Monthly ?? 0, Yearly = schedule.Yearly ?? 0,
        };

    public static BackupScheduleSettings Checked(BackupScheduleSettings schedule)
    {
        Optional(schedule.Node, RequestRules.Node);
        Refuse("schedule", ScheduleRules.ProblemOf(RecordOf(schedule, node: 0, sinceMs: 0)));
        return schedule is { TrialRestore: true } or { KeyFile: null, CheckProgram: null, Scratch: null }
            ? schedule
            : throw Wrong(
                "a key file, a check program and a scratch directory are for the trial restore",
                "ask for one, or leave them out");
    }

    public static BackupRunRequest Checked(BackupRunRequest request)
    {
        Optional(request.Schedule, name => Name("schedule", name));
        Optional(request.Volume, Volume);
        return request.Schedule is null != request.Volume is null
            ? request : throw Wrong("name a volume, or a schedule with --name");
    }

    public static BackupOutcome Checked(BackupOutcome outcome)
    {
        Refuse("result", ScheduleRules.ProblemOf(
            new BackupResultRecord(outcome.At?.ToUnixTimeMilliseconds() ?? 0, outcome.Repository)
            {
                Id = outcome.Backup, Problem = outcome.Problem,
            }));
        return outcome;
    }

    public static FillRequest Checked(FillRequest request)
    {
        Fill(request.Id);
        return request;
    }

    /// <summary>A backup schedule as the metadata keeps it.</summary>
    /// <param name="schedule">The request.</param>
    /// <param name="node">The number of the node that runs it.</param>
    /// <param name="sinceMs">Now, as Unix time in milliseconds.</param>
    public static BackupScheduleRecord RecordOf(
        BackupScheduleSettings schedule, uint node, long sinceMs) => new()
    {
        Repository = schedule.Repository, MinuteOfDay = MinuteOfDay(schedule.At), Node = node,
        SinceMs = sinceMs, CredentialsFile = schedule.CredentialsFile, NamingKeyFile = schedule.NamingKeyFile,
        Freezes = schedule.Freeze, Every = schedule.Every == Period.Day ? null : schedule.Every,
        Keep = RetentionOf(schedule), TimeZone = schedule.TimeZone,
        BytesPerSecond = schedule.LimitBytesPerSecond is 0 ? null : schedule.LimitBytesPerSecond,
        Trial = !schedule.TrialRestore ? null : new TrialSettings
        {
            RestoreKeyFile = schedule.KeyFile, CheckProgram = schedule.CheckProgram,
            Scratch = schedule.Scratch,
        },
    };

    /// <summary>The backups that a schedule keeps; null for all.</summary>
    public static BackupRetention? RetentionOf(BackupScheduleSettings schedule) =>
        new BackupRetention(schedule.KeepLast, schedule.KeepDaily, schedule.KeepWeekly, schedule.KeepMonthly)
        {
            Hourly = schedule.KeepHourly ?? 0, Yearly = schedule.KeepYearly ?? 0,
        } is var keep && keep != new BackupRetention(0, 0, 0, 0) ? keep : null;

    /// <summary>Checks the names of volumes that are cut at one moment.</summary>
    public static void Group(IReadOnlyList<string> volumes)
    {
        if (volumes.Count is 0 or > SnapshotRequest.MaxVolumes)
        {
            throw Wrong($"volumes: name 1 to {SnapshotRequest.MaxVolumes} volumes");
        }

        if (volumes.Select(Volume).Distinct(StringComparer.Ordinal).Count() != volumes.Count)
        {
            throw Wrong("volumes: name each volume once");
        }
    }

    private static void Optional(string? value, Func<string, string> check)
    {
        if (value is not null)
        {
            _ = check(value);
        }
    }
}
