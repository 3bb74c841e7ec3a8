using System.Text.Json;
using System.Text.Json.Nodes;
using Ublk.Cli.Apply;
using Ublk.Cli.Standby;
using Ublk.ControlPlane.Contracts;
using Ublk.Uring;

namespace Ublk.Cli.Snapshot;

/// <summary>A schedule as the options of 'schedule set', which are also its keys in a volume file.</summary>
internal static class ScheduleWords
{
    /// <summary>When backups are made unless the operator says otherwise.</summary>
    public const string UsualTime = "02:00";

    /// <summary>The command that sets a schedule.</summary>
    public static string LineOf(NamedSchedule schedule) =>
        (schedule.Backups is { } backups ? $"qublk backup schedule set {ShellWord.Quote(backups.Repository)} "
            : "qublk snapshot schedule set ") + ScopeOf(schedule) +
        string.Concat(OptionsOf(schedule).Where(one => one.Value is not null).Select(one => $" --{one.Name}" +
            (one.Value!.GetValueKind() == JsonValueKind.True ? "" : $" {ShellWord.Quote($"{one.Value}")}")));

    /// <summary>The words of a command line that say what a schedule is for.</summary>
    public static string ScopeOf(NamedSchedule schedule) => string.Join(' ', (string[])
    [
        .. schedule.Volumes ?? [], .. schedule.Name is { } name ? ["--name", name] : Array.Empty<string>(),
        .. schedule.Selector is { } selector
            ? ["--selector", ShellWord.Quote(selector)] : Array.Empty<string>(),
    ]);

    /// <summary>All options of its kind. One that it does not use has no value.</summary>
    public static (string Name, JsonNode? Value)[] OptionsOf(NamedSchedule schedule)
    {
        static JsonNode? Count(int? count) => count > 0 ? count : null;
        static JsonNode? Flag(bool isSet) => isSet ? true : null;
        if (schedule.Snapshots is { } kept)
        {
            return
            [
                ("hourly", Count(kept.Hourly)), ("daily", Count(kept.Daily)), ("weekly", Count(kept.Weekly)),
                ("monthly", Count(kept.Monthly)), ("yearly", Count(kept.Yearly)),
            ];
        }

        BackupScheduleSettings one = schedule.Backups!;
        return
        [
            ("at", one.At), ("time-zone", one.TimeZone),
            ("every", one.Every is { } every ? ValueWords.Of(every) : null),
            ("keep-hourly", Count(one.KeepHourly)), ("keep-yearly", Count(one.KeepYearly)),
            ("keep-last", Count(one.KeepLast)), ("keep-daily", Count(one.KeepDaily)),
            ("keep-weekly", Count(one.KeepWeekly)), ("keep-monthly", Count(one.KeepMonthly)),
            (StandbyOptions.Limit,
                one.LimitBytesPerSecond is { } limit ? VolumeExport.SizeText(limit) : null),
            ("freeze", Flag(one.Freeze)), ("trial-restore", Flag(one.TrialRestore)),
            ("check", one.CheckProgram), ("scratch", one.Scratch), ("key-file", one.KeyFile),
            ("naming-key-file", one.NamingKeyFile), ("credentials-file", one.CredentialsFile),
        ];
    }
}
