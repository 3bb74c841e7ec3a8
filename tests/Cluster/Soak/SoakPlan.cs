namespace Ublk.Tests.Cluster.Soak;

/// <summary>
/// How much a soak does. Its length only sets the pace: a slow host takes longer, and leaves nothing out.
/// </summary>
internal sealed record SoakPlan(int Minutes, int Seed)
{
    /// <summary>The programme of events repeats after this time, which is a quarter of an hour.</summary>
    public const int SeasonDays = 93;

    // Enough for every kind of event, with a month's absence among them.
    private const int LeastDays = 40;

    // The authority is replaced in its seventh year, which needs a leader that stays for a real hour.
    private const int MostDays = 20 * SeasonDays;

    /// <summary>Whether growth is judged: retention must be steady by the second quarter.</summary>
    public bool IsLong => Minutes >= 60;

    public int Days => Math.Clamp(Minutes * SeasonDays / 15, LeastDays, MostDays);

    public TimeSpan DayLength => TimeSpan.FromMinutes(Minutes) / Days;

    /// <summary>
    /// The metadata entries of a site. The log's size is a sawtooth, so each quarter of a long run has a
    /// whole number of compactions.
    /// </summary>
    public long Entries => IsLong ? Minutes / 30 * 40_000L : Math.Max(Minutes, 11) * 1000L;

    public long EntriesAfter(int day) => Entries * day / Days;
}
