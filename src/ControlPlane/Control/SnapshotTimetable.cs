using System.Globalization;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>
/// Decides when a scheduled snapshot is due, and which ones have expired. One snapshot serves each of its
/// periods. No clock and no I/O.
/// </summary>
internal static class SnapshotTimetable
{
    private const string NameFormat = "'auto-'yyyyMMdd-HHmmss";

    // What lies further ahead was named by a wrong clock, or this clock is wrong.
    private static readonly TimeSpan s_skew = TimeSpan.FromHours(1);

    /// <summary>The name of a snapshot that the schedule takes now.</summary>
    public static string NameAt(DateTimeOffset now) =>
        now.UtcDateTime.ToString(NameFormat, CultureInfo.InvariantCulture);

    /// <summary>Numbers the schedule's shortest periods; each of them gets one snapshot.</summary>
    public static long PeriodOf(SnapshotScheduleRecord schedule, DateTimeOffset time) =>
        RulesOf(schedule).First().Period.StartOf(time).UtcTicks;

    /// <summary>Whether the current period lacks its snapshot. Earlier periods are not made up.</summary>
    /// <param name="known">The volume's snapshots, as far as their nodes have answered.</param>
    public static bool IsDue(
        SnapshotScheduleRecord schedule, IEnumerable<SnapshotView> known, DateTimeOffset now) =>
        !Counted(known, now).Any(one => PeriodOf(schedule, TimeOf(one)) == PeriodOf(schedule, now));

    /// <summary>
    /// The scheduled snapshots to delete, oldest first. Each rule keeps the first snapshot of the newest
    /// periods that have one. Periods are counted, not aged, so a pause or a leap of the clock deletes
    /// nothing. And what is deleted for a part of the list would be deleted for the whole list too, so a
    /// silent node cannot cause a wrong deletion.
    /// </summary>
    public static IReadOnlyList<SnapshotView> Expired(
        SnapshotScheduleRecord schedule, IEnumerable<SnapshotView> known, DateTimeOffset now)
    {
        SnapshotView[] all =
            [.. Counted(known, now).OrderBy(TimeOf).ThenBy(one => one.Name, StringComparer.Ordinal)];

        // By name, because a deletion goes by name.
        var kept = RulesOf(schedule)
            .SelectMany(rule => all.DistinctBy(one => rule.Period.StartOf(TimeOf(one))).TakeLast(rule.Count))
            .Select(one => one.Name).ToHashSet(StringComparer.Ordinal);
        return [.. all.Where(one => !kept.Contains(one.Name))];
    }

    // A snapshot from the future would push the real ones out.
    private static IEnumerable<SnapshotView> Counted(IEnumerable<SnapshotView> known, DateTimeOffset now) =>
        known.Where(one => one.IsScheduled && TimeOf(one) - now <= s_skew);

    // The name has the scheduler's time. By another node's clock it may lie in the period before.
    private static DateTimeOffset TimeOf(SnapshotView snapshot) => DateTimeOffset.TryParseExact(
        snapshot.Name, NameFormat, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal,
        out DateTimeOffset named) ? named : snapshot.TakenAt;

    private static IEnumerable<(int Count, Period Period)> RulesOf(SnapshotScheduleRecord schedule) =>
        schedule.Counts().Zip(Enum.GetValues<Period>()).Where(rule => rule.First > 0);
}
