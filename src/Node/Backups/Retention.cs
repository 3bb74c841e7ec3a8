using System.Globalization;

namespace Ublk.Node.Backups;

/// <summary>
/// Which backups of a volume stay: the newest ones, and the newest of each of the last days, ISO weeks and
/// months, in UTC. Only periods with a backup count, so nothing expires while no backups are made.
/// </summary>
internal sealed record Retention(int Last = 0, int Daily = 0, int Weekly = 0, int Monthly = 0)
{
    /// <summary>The backups that stay. One that is not whole never takes the place of a whole one.</summary>
    /// <param name="backups">Names of backups of any volumes, each with a time.</param>
    /// <param name="isWhole">Whether nothing is known against a backup.</param>
    public HashSet<string> Kept(IEnumerable<string> backups, Func<string, bool> isWhole) => new(
        backups.OrderDescending(StringComparer.Ordinal).GroupBy(BackupNames.VolumeOf, StringComparer.Ordinal)
            .SelectMany(volume => Among([.. volume]).Concat(Among([.. volume.Where(isWhole)]))),
        StringComparer.Ordinal);

    private IEnumerable<string> Among(string[] newestFirst)
    {
        IEnumerable<string> Newest(int count, Func<DateTime, (int Year, int Part)> period) =>
            newestFirst.DistinctBy(name => period(BackupNames.TimeOf(name)!.Value.UtcDateTime)).Take(count);
        return newestFirst.Take(Last)
            .Concat(Newest(Daily, time => (time.Year, time.DayOfYear)))
            .Concat(Newest(Weekly, time => (ISOWeek.GetYear(time), ISOWeek.GetWeekOfYear(time))))
            .Concat(Newest(Monthly, time => (time.Year, time.Month)));
    }
}
