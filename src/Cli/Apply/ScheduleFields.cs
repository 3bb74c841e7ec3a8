using System.Text.Json.Nodes;
using Ublk.Cli.Snapshot;
using Ublk.Cli.Standby;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Key = Ublk.Cli.Apply.VolumeKeys;

namespace Ublk.Cli.Apply;

/// <summary>The schedules of a volume file. Their keys are the options of 'schedule set'.</summary>
internal static class ScheduleFields
{
    private const string Selector = "selector", Repository = "repository";

    private static readonly string[] s_scopeKeys = [Key.Name, Key.State, Key.Volumes, Selector];

    private static readonly NamedSchedule s_ofSnapshots = new() { Snapshots = new() };
    private static readonly NamedSchedule s_ofBackups =
        new() { Backups = new() { Repository = "", At = "" } };

    /// <summary>The keys of the two lists.</summary>
    public static string[] Lists => [Key.SnapshotSchedules, Key.BackupSchedules];

    public static string ListOf(NamedSchedule schedule) =>
        schedule.Backups is null ? Key.SnapshotSchedules : Key.BackupSchedules;

    public static List<VolumeSpec> Read(FileFields top, FileProblems problems)
    {
        List<VolumeSpec> all = [];
        foreach (NamedSchedule kind in (NamedSchedule[])[s_ofSnapshots, s_ofBackups])
        {
            string[] keys =
            [
                .. s_scopeKeys, .. kind.Backups is null ? Array.Empty<string>() : [Repository],
                .. ScheduleWords.OptionsOf(kind).Select(option => option.Name),
            ];
            HashSet<string> titles = new(StringComparer.Ordinal);
            foreach (FileValue.Mapping item in
                top.Mappings(ListOf(kind), $"'{Key.Name}' and '{Key.Volumes}'"))
            {
                var fields = new FileFields(item, keys, problems);
                VolumeSpec entry = EntryOf(fields, kind);
                fields.Refuse(
                    Key.Name,
                    titles.Add(entry.Title) ? null : $"{entry.Title} is described twice; remove one");
                all.Add(entry);
            }
        }

        return all;
    }

    public static JsonObject Of(NamedSchedule schedule)
    {
        IEnumerable<(string Name, JsonNode? Value)> all =
        [
            (Key.Name, schedule.Name),
            (Key.Volumes, schedule.Volumes is [_, ..] volumes
                ? new JsonArray([.. volumes.Order(StringComparer.Ordinal).Select(one => (JsonNode)one)])
                : null),
            (Selector, schedule.Selector), (Repository, schedule.Backups?.Repository),
            .. ScheduleWords.OptionsOf(schedule),
        ];
        return new(
            all.Where(one => one.Value is not null).Select(one => KeyValuePair.Create(one.Name, one.Value)));
    }

    private static VolumeSpec EntryOf(FileFields fields, NamedSchedule kind)
    {
        bool isAbsent = fields.Word<EntryState>(Key.State) == EntryState.Absent;
        NamedSchedule schedule = kind with
        {
            Name = fields[Key.Name] is null ? null : fields.Name(Key.Name) ?? "",
            Volumes = fields.Texts(Key.Volumes),
            Selector = fields.Texts(Selector) is [_, ..] terms ? string.Join(',', terms) : null,
        };
        fields.Refuse(Key.Volumes, schedule is { Name: not null } or { Volumes: [_], Selector: null } ? null
            : $"a schedule without '{Key.Name}' is a volume's own; write one volume, or add a name");
        if (!isAbsent)
        {
            schedule = kind.Backups is null ? schedule with { Snapshots = SnapshotsOf(fields) }
                : schedule with { Backups = BackupsOf(fields) };
            fields.Refuse(
                Key.Name,
                StandbyFields.ProblemOf(() => SnapshotRules.Checked(schedule, kind.Backups is not null)));
        }

        return new VolumeSpec
        {
            Name = schedule.Name ?? (schedule.Volumes is [var own, ..] ? own : ""), IsAbsent = isAbsent,
            Lines = fields.Lines, Schedule = schedule,
        };
    }

    // The daemon shows none as null, and the two are compared.
    private static int? Count(FileFields fields, string key) =>
        fields.Number(key, ScheduleRules.MaxKept, least: 0) is > 0 and int count ? count : null;

    // A repository is known by its address, so that must be as 'schedule set' stores it.
    private static string AddressOf(string text) =>
        (text.StartsWith('/') && !text.Contains('\0') ? Path.GetFullPath(text) : text).TrimEnd('/');

    private static SnapshotScheduleSettings SnapshotsOf(FileFields fields) =>
        new(Count(fields, "hourly") ?? 0, Count(fields, "daily") ?? 0, Count(fields, "weekly") ?? 0)
        {
            Monthly = Count(fields, "monthly"), Yearly = Count(fields, "yearly"),
        };

    private static BackupScheduleSettings BackupsOf(FileFields fields) => new()
    {
        Repository = AddressOf(fields.Text(Repository) ?? ""),
        At = (fields.Text("at") ?? ScheduleWords.UsualTime).PadLeft(ScheduleWords.UsualTime.Length, '0'),
        TimeZone = fields.Text("time-zone"),
        Every = fields.Word<Period>("every") is not Period.Day and var every ? every : null,
        KeepLast = Count(fields, "keep-last") ?? 0, KeepHourly = Count(fields, "keep-hourly"),
        KeepDaily = Count(fields, "keep-daily") ?? 0, KeepWeekly = Count(fields, "keep-weekly") ?? 0,
        KeepMonthly = Count(fields, "keep-monthly") ?? 0, KeepYearly = Count(fields, "keep-yearly"),
        LimitBytesPerSecond = fields.Parsed(
            StandbyOptions.Limit, "a size such as 10M, or none", StandbyOptions.LimitOf,
            ambiguityOf: Sizes.AmbiguityOfRate) is > 0 and long limit ? limit : null,
        Freeze = fields.Truth("freeze") ?? false, TrialRestore = fields.Truth("trial-restore") ?? false,
        CheckProgram = fields.Text("check"), Scratch = fields.Text("scratch"),
        KeyFile = fields.Text("key-file"),
        NamingKeyFile = fields.Text("naming-key-file"), CredentialsFile = fields.Text("credentials-file"),
    };
}
