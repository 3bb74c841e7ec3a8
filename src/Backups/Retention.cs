using System.Globalization;
using Ublk.Common;
using Ublk.Wire.Ids;

namespace Ublk.Backups;

/// <summary>A backup that may expire.</summary>
/// <param name="IsWhole">Whether nothing is known against it.</param>
internal readonly record struct Candidate(string Name, VolumeId Volume, bool IsWhole)
{
    /// <summary>The schedule under which the backup is counted; null to count it under its name.</summary>
    public string? CountedAs { get; init; }
}

/// <summary>
/// Which backups of a volume stay: the newest ones, and the newest of each of the last hours, days, ISO
/// weeks, months and years. Only periods with a backup count, so nothing expires while no backups are made.
/// </summary>
internal sealed record Retention(
    int Last = 0, int Daily = 0, int Weekly = 0, int Monthly = 0, int Hourly = 0, int Yearly = 0)
{
    /// <summary>How often a schedule makes the backups; null if an operator prunes.</summary>
    public TimeSpan? Interval { get; init; }

    /// <summary>Whose calendar counts.</summary>
    public TimeZoneInfo Zone { get; init; } = TimeZoneInfo.Utc;

    /// <summary>
    /// The backups that stay. None takes the place of a good one if it is not whole, is dated ahead, or is of
    /// a later volume with the same name.
    /// </summary>
    public HashSet<string> Kept(IReadOnlyList<Candidate> backups, DateTimeOffset now) => new(
        backups.Where(one => !BackupNames.IsAhead(one.Name, now))
            .GroupBy(one => (one.CountedAs ?? BackupNames.VolumeOf(one.Name), one.Volume))
            .SelectMany(volume => Interval is { } interval
                ? WrongClock.Series(volume, TimeOf, interval, now) : [[.. volume]])
            .SelectMany(series => Among(series).Concat(Among(series.Where(one => one.IsWhole))))
            .Concat(backups.Select(one => one.Name).Where(name => BackupNames.IsAhead(name, now))),
        StringComparer.Ordinal);

    private static DateTimeOffset TimeOf(Candidate backup) => BackupNames.TimeOf(backup.Name)!.Value;

    private IEnumerable<string> Among(IEnumerable<Candidate> series)
    {
        string[] newestFirst = [.. series.OrderByDescending(TimeOf).Select(one => one.Name)];
        IEnumerable<string> Newest(int count, Func<DateTime, (int Year, int Part)> period) =>
            newestFirst.DistinctBy(
                name => period(TimeZoneInfo.ConvertTime(BackupNames.TimeOf(name)!.Value, Zone).DateTime))
                .Take(count);
        return newestFirst.Take(Last)
            .Concat(Newest(Hourly, time => (time.Year, (time.DayOfYear * 24) + time.Hour)))
            .Concat(Newest(Yearly, time => (time.Year, 0)))
            .Concat(Newest(Daily, time => (time.Year, time.DayOfYear)))
            .Concat(Newest(Weekly, time => (ISOWeek.GetYear(time), ISOWeek.GetWeekOfYear(time))))
            .Concat(Newest(Monthly, time => (time.Year, time.Month)));
    }
}
