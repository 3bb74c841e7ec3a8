using System.Text.Json.Serialization;

namespace Ublk.ControlPlane.Metadata;

/// <summary>A period of the calendar, in UTC. A week begins on Monday.</summary>
[JsonConverter(typeof(JsonStringEnumConverter<Period>))]
internal enum Period
{
    /// <summary>Each hour.</summary>
    Hour,

    /// <summary>Each day.</summary>
    Day,

    /// <summary>Each Monday.</summary>
    Week,

    /// <summary>The first of each month.</summary>
    Month,

    /// <summary>The first of January.</summary>
    Year,
}

internal static class Periods
{
    /// <summary>When the period that holds a moment began, or a later one begins.</summary>
    /// <param name="later">How many periods later.</param>
    public static DateTimeOffset StartOf(this Period period, DateTimeOffset time, int later = 0)
    {
        var day = new DateTimeOffset(time.UtcDateTime.Date, TimeSpan.Zero);
        return period switch
        {
            Period.Hour => day.AddHours(time.UtcDateTime.Hour + later),
            Period.Day => day.AddDays(later),
            Period.Week => day.AddDays((7 * later) - (((int)day.DayOfWeek + 6) % 7)),
            Period.Month => day.AddDays(1 - day.Day).AddMonths(later),
            _ => day.AddDays(1 - day.DayOfYear).AddYears(later),
        };
    }

    /// <summary>The longest that it can be.</summary>
    public static TimeSpan Length(this Period period) => period == Period.Hour ? TimeSpan.FromHours(1)
        : TimeSpan.FromDays(
            period switch { Period.Day => 1, Period.Week => 7, Period.Month => 31, _ => 366 });
}
