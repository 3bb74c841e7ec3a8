using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Decides which work of a backup schedule is due. All that it knows is in the metadata, so a restart
/// neither repeats nor forgets anything. No clock, and no I/O but for the rules of a time zone.
/// </summary>
internal static class BackupTimetable
{
    private const long MinuteMs = 60_000;
    private const long DayMs = ScheduleRules.DayMinutes * MinuteMs;
    private const long TrialRetryMs = 7 * DayMs;

    // After the last of these, a run waits for the next day, or for its period if that comes first.
    private static readonly int[] s_retryMinutes = [5, 15, 45, 135];

    /// <summary>The work that is due: a run, a trial restore, or null for none.</summary>
    /// <param name="history">The volume's results; null for none.</param>
    /// <param name="nowMs">Unix time in milliseconds.</param>
    public static BackupWork? DueOf(BackupScheduleRecord schedule, BackupHistory? history, long nowMs)
    {
        // The first run is at once: a wrong path shows while the operator is still there.
        if (ScheduleRules.Believed(history?.LastRun, nowMs) is not { } run ||
            nowMs >= NextRunMs(schedule, run, history!.FailedRuns))
        {
            return BackupWork.Run;
        }

        return schedule.Trial is not null && run.Problem is null &&
            IsTrialDue(schedule, run, ScheduleRules.Believed(history.LastTrial, nowMs), nowMs)
            ? BackupWork.Trial : null;
    }

    /// <summary>
    /// When the run after a given one is due. However many periods pass, only one is made up.
    /// </summary>
    /// <param name="failedRuns">The runs that have failed in a row.</param>
    public static long NextRunMs(BackupScheduleRecord schedule, BackupResultRecord last, int failedRuns)
    {
        long NextMs(Period period) => NextTime(schedule, period, last.AtMs).ToUnixTimeMilliseconds();

        failedRuns = last.IsCancelled ? 0 : failedRuns;
        long dueMs = NextMs(failedRuns > 0 && schedule.Period > Period.Day ? Period.Day : schedule.Period);
        int retry = failedRuns % (s_retryMinutes.Length + 1);
        return retry == 0 ? dueMs : Math.Min(dueMs, last.AtMs + (s_retryMinutes[retry - 1] * MinuteMs));
    }

    /// <summary>UTC without a name; null if this host does not know the zone.</summary>
    public static TimeZoneInfo? FindZone(string? name) =>
        TimeZoneInfo.TryFindSystemTimeZoneById(name ?? "UTC", out TimeZoneInfo? found) ? found : null;

    /// <summary>A schedule's zone. A node that has lost its rules goes on in UTC.</summary>
    public static TimeZoneInfo ZoneOf(string? name) => FindZone(name) ?? TimeZoneInfo.Utc;

    /// <exception cref="CommandException">This host does not know the zone.</exception>
    public static void RequireZone(string? name, string host)
    {
        if (FindZone(name) is null)
        {
            throw new CommandException(ExitCode.Usage,
                $"{host} knows no time zone {name}",
                "see 'timedatectl list-timezones', or install the package tzdata");
        }
    }

    // The calendar is counted on the wall clock. A time that a change of the clocks skips comes an hour
    // later, and one that it repeats counts once.
    private static DateTimeOffset NextTime(BackupScheduleRecord schedule, Period period, long afterMs)
    {
        TimeZoneInfo zone = ZoneOf(schedule.TimeZone);
        var after = DateTimeOffset.FromUnixTimeMilliseconds(afterMs);
        TimeSpan offset = zone.GetUtcOffset(after);
        DateTimeOffset At(int later)
        {
            DateTimeOffset wall = period.StartOf(after + offset, later)
                .AddMinutes(period == Period.Hour ? schedule.MinuteOfDay % 60 : schedule.MinuteOfDay);
            return wall - (period == Period.Hour ? offset : zone.GetUtcOffset(wall.DateTime));
        }

        return At(0) > after ? At(0) : At(1);
    }

    // It follows a run, and so falls into the quiet hours that the operator has chosen.
    private static bool IsTrialDue(
        BackupScheduleRecord schedule, BackupResultRecord run, BackupResultRecord? trial, long nowMs) =>
        trial is null || trial.Repository != schedule.Repository ||
        (trial.Problem is null ? MonthOf(run) > MonthOf(trial)
            : run.AtMs - trial.AtMs >= TrialRetryMs ||
                (trial.AtMs < schedule.SinceMs && schedule.SinceMs <= nowMs));

    private static DateTimeOffset MonthOf(BackupResultRecord result) =>
        Period.Month.StartOf(DateTimeOffset.FromUnixTimeMilliseconds(result.AtMs));
}
