namespace Ublk.Common;

/// <summary>
/// Judges stored times, any of which may come from a clock that was wrong. No clock and no I/O.
/// </summary>
internal static class WrongClock
{
    /// <summary>
    /// A longer step of the clock is doubted, and for this long. Neither a wrong time zone nor a host that is
    /// off for a day causes one.
    /// </summary>
    public static readonly TimeSpan Leap = TimeSpan.FromDays(2);

    private const long SkewMs = 3_600_000;

    /// <summary>Whether a stored time lies so far in the future that a clock is or was wrong.</summary>
    public static bool IsAhead(DateTimeOffset stored, DateTimeOffset now) =>
        IsAhead(stored.ToUnixTimeMilliseconds(), now.ToUnixTimeMilliseconds());

    /// <inheritdoc cref="IsAhead(DateTimeOffset, DateTimeOffset)"/>
    public static bool IsAhead(long storedMs, long nowMs) => storedMs - nowMs > SkewMs;

    /// <summary>
    /// Divides what a schedule has made into series, of which retention must judge each alone. A long pause
    /// looks the same as a clock that has leapt ahead, so for a while the records after it push out none from
    /// before it. If the clock is corrected meanwhile, nothing is lost.
    /// </summary>
    /// <param name="records">Without those that are ahead.</param>
    /// <param name="interval">The usual time from one record to the next.</param>
    /// <returns>One series with all records, unless a pause has just ended. Each is oldest first.</returns>
    public static T[][] Series<T>(
        IEnumerable<T> records, Func<T, DateTimeOffset> timeOf, TimeSpan interval, DateTimeOffset now)
    {
        T[] all = [.. records.OrderBy(timeOf)];
        for (int i = all.Length - 1; i > 0 && now - timeOf(all[i]) < Leap; i--)
        {
            if (timeOf(all[i]) - timeOf(all[i - 1]) > interval + Leap)
            {
                // The first record stays, because it shows when the pause has ended.
                return [all[..i], [all[i]], all[i..]];
            }
        }

        return [all];
    }
}
