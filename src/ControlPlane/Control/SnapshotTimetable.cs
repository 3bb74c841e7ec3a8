using System.Globalization;
using Ublk.Common;
using Ublk.ControlPlane.Metadata;

namespace Ublk.ControlPlane.Control;

/// <summary>A snapshot that a schedule has taken.</summary>
/// <param name="At">By the scheduler's clock; by another node's it may lie in the period before.</param>
/// <param name="Rules">See <see cref="SnapshotRecord.Rules"/>; empty if they are unknown.</param>
internal sealed record ScheduledSnapshot(string Name, DateTimeOffset At, IReadOnlyList<RetentionRule> Rules)
{
    public const string Prefix = "auto";

    /// <summary>Leaves out manual snapshots, and the points of a former standby.</summary>
    public static IEnumerable<ScheduledSnapshot> Among(IEnumerable<SnapshotRecord> snapshots) => snapshots
        .Where(one => one.IsScheduled).Select(one => Named(one.Name, one.Rules ?? []))
        .OfType<ScheduledSnapshot>();

    /// <summary>Null if no schedule gives such a name.</summary>
    public static ScheduledSnapshot? Named(string name, IReadOnlyList<RetentionRule> rules) =>
        name.Split('-') is [Prefix, var day, var time, ..] && DateTimeOffset.TryParseExact(
            day + time, "yyyyMMddHHmmss", CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal,
            out DateTimeOffset at)
            ? new(name, at, rules) : null;
}

/// <summary>
/// Decides when a scheduled snapshot of a volume is due, and which ones have expired. One snapshot serves all
/// rules that apply when it is taken, and only these can release it. No clock and no I/O.
/// </summary>
/// <param name="rules">The rules that apply now.</param>
internal sealed class SnapshotTimetable(
    IReadOnlyList<RetentionRule> rules, IEnumerable<ScheduledSnapshot> known, DateTimeOffset now)
{
    // What a clock has named while it was ahead would push the real ones out.
    private readonly ScheduledSnapshot[] _all =
    [
        .. known.Where(one => !WrongClock.IsAhead(one.At, now)).OrderBy(one => one.At)
            .ThenBy(one => one.Name, StringComparer.Ordinal),
    ];

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<ScheduledSnapshot> All => _all;

    /// <summary>Whether a rule lacks the snapshot of this period. Earlier periods are not made up.</summary>
    public bool IsDue => !rules.All(IsServed);

    /// <summary>Whether there is no snapshot, or the newest is older than the rules allow.</summary>
    public bool IsOverdue => _all is not [.., var newest] ||
        (now - newest.At).TotalMilliseconds > ScheduleRules.OverdueMs(rules.Min(rule => rule.Period));

    /// <summary>The most snapshots that the rules keep together.</summary>
    public int Wanted => rules.GroupBy(rule => rule.Period).Sum(same => same.Max(rule => rule.Count));

    /// <summary>The snapshot to take now.</summary>
    public ScheduledSnapshot Next() => new(
        SnapshotRecord.FreeName(
            ScheduledSnapshot.Prefix, now.ToUniversalTime(), name => _all.Any(one => one.Name == name)),
        now,
        [.. rules.Select(rule => rule with
        {
            Count = Math.Min(rule.Count, ExpectedBy(rule) + (IsServed(rule) ? 0 : 1)),
        })]);

    /// <summary>How many snapshots a rule would hold if none had been dropped or deleted early.</summary>
    public int ExpectedBy(RetentionRule rule) =>
        Math.Min(rule.Count, TakenFor(rule).LastOrDefault()?.Rules.First(rule.Is).Count ?? 0);

    /// <summary>
    /// The first snapshot of the newest periods that have one. Periods are counted, not aged, so a pause
    /// deletes nothing.
    /// </summary>
    public IEnumerable<ScheduledSnapshot> HeldBy(RetentionRule rule) =>
        Firsts(rule, TakenFor(rule)).TakeLast(rule.Count);

    /// <summary>The snapshots of the rules that have ended. Such a rule releases nothing.</summary>
    public IEnumerable<ScheduledSnapshot> HeldByEndedRules()
    {
        IEnumerable<RetentionRule> ended = _all.SelectMany(one => one.Rules)
            .DistinctBy(rule => (rule.Schedule, rule.Period)).Where(rule => !rules.Any(rule.Is));
        return ended.SelectMany(rule => Firsts(rule, TakenFor(rule)).Concat(Firsts(rule, Unowned())));
    }

    /// <summary>The snapshots to delete, oldest first.</summary>
    public IReadOnlyList<ScheduledSnapshot> Expired()
    {
        var spared = WrongClock.Series(_all, one => one.At, rules.Min(rule => rule.Period).Length(), now)
            .SelectMany(series => series.Except(new SnapshotTimetable(rules, series, now).Displaced()))
            .Select(one => one.Name).ToHashSet(StringComparer.Ordinal);
        return [.. _all.Where(one => !spared.Contains(one.Name))];
    }

    /// <summary>The snapshots that the next round deletes, after it has taken the one that is due.</summary>
    public IReadOnlyList<ScheduledSnapshot> ExpiredByNextRound() =>
        rules is [] ? [] : new SnapshotTimetable(rules, IsDue ? [.. _all, Next()] : _all, now).Expired();

    private static IEnumerable<ScheduledSnapshot> Firsts(
        RetentionRule rule, IEnumerable<ScheduledSnapshot> snapshots) =>
        snapshots.DistinctBy(one => rule.Period.StartOf(one.At));

    private IEnumerable<ScheduledSnapshot> Displaced()
    {
        // By name, because a deletion goes by name.
        var kept = rules.SelectMany(HeldBy).Concat(HeldByEndedRules())
            .Concat(Unowned().Except(DisplacedNow()))
            .Select(one => one.Name).ToHashSet(StringComparer.Ordinal);
        return _all.Where(one => !kept.Contains(one.Name));
    }

    // A snapshot that names no rule may be left from any schedule. So it goes only in the very period in
    // which it would go if the present rules had taken it; anything older stays.
    private IEnumerable<ScheduledSnapshot> DisplacedNow() => rules
        .SelectMany(rule => Firsts(rule, _all)
            .Where(one => rule.Period.StartOf(one.At, later: rule.Count) == rule.Period.StartOf(now)))
        .Except(rules.SelectMany(rule => Firsts(rule, _all).TakeLast(rule.Count)));

    private IEnumerable<ScheduledSnapshot> Unowned() => _all.Where(one => one.Rules is []);

    private bool IsServed(RetentionRule rule) =>
        TakenFor(rule).Any(one => rule.Period.StartOf(one.At) == rule.Period.StartOf(now));

    private IEnumerable<ScheduledSnapshot> TakenFor(RetentionRule rule) =>
        _all.Where(one => one.Rules.Any(rule.Is));
}
