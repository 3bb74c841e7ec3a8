using System.Globalization;
using Ublk.ControlPlane.Metadata;
using Xunit;

namespace Ublk.Tests.Unit.Scheduling;

/// <summary>When a schedule runs, and for which volumes.</summary>
public sealed class ScheduleScopeTests
{
    [Theory]
    [InlineData("Hour", "2028-02-29 23:00", "2028-03-01 00:00")]
    [InlineData("Day", "2028-02-29 00:00", "2028-03-01 00:00")]
    [InlineData("Week", "2028-02-28 00:00", "2028-03-06 00:00")]
    [InlineData("Month", "2028-02-01 00:00", "2028-03-01 00:00")]
    [InlineData("Year", "2028-01-01 00:00", "2029-01-01 00:00")]
    public void PeriodsAreThoseOfTheCalendarInUtc(string name, string start, string next)
    {
        var late = new DateTimeOffset(2028, 3, 1, 1, 59, 59, TimeSpan.FromHours(2));
        Assert.Equal((start, next), (StartOf(later: 0), StartOf(later: 1)));

        string StartOf(int later) => Enum.Parse<Period>(name).StartOf(late, later)
            .ToString("yyyy-MM-dd HH:mmzz", CultureInfo.InvariantCulture).Replace("+00", "");
    }

    [Theory]
    [InlineData("tier=gold", true)]
    [InlineData("tier==gold, site", true)]
    [InlineData("tier=gold,site=b", false)]
    [InlineData("tier!=gold", false)]
    [InlineData("owner!=me", true)]
    [InlineData("owner", false)]
    [InlineData("", null)]
    [InlineData("tier=gold,", null)]
    [InlineData("=gold", null)]
    public void ASelectorWantsAllOfItsTerms(string selector, bool? matches) => Assert.Equal(
        matches,
        LabelSelector.ProblemOf(selector) is not null ? null : LabelSelector.Matches(
            selector,
            new Dictionary<string, string>(StringComparer.Ordinal) { ["tier"] = "gold", ["site"] = "a" }));
}
