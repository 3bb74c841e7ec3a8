using Xunit;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>The verdict of a long soak, which no landing has the time to reach.</summary>
public sealed class QuarterTests
{
    private const int Days = 372;

    private static readonly string[] s_hosts = ["alpha", "beta", "gamma", "delta", Growth.SecondSite];

    private static readonly string[] s_measures =
        [Measurements.Memory, Measurements.Descriptors, Measurements.Metadata, Measurements.State];

    [Fact]
    public void WorkThatMovesAndAFirstQuarterThatGrowsAreNoLeak() =>
        Assert.Empty(Objections((day, host) => Math.Min(day, 90) + (s_hosts[day / 100] == host ? 80 : 0)));

    [Theory]
    [InlineData("alpha", "largest of the first site")]
    [InlineData(Growth.SecondSite, Growth.SecondSite)]
    public void TheLeakOfOneDaemonIsFound(string leaking, string named)
    {
        string[] objections = Objections((day, host) => 100 + (host == leaking ? day / 6.0 : 0));
        Assert.Equal(s_measures.Length, objections.Length);
        Assert.All(objections, text => Assert.Contains(named, text, StringComparison.Ordinal));
    }

    [Fact]
    public void ALogWhoseSecondFileComesEverEarlierIsNoLeak() => Assert.DoesNotContain(
        Objections((day, _) => day % 46 > 44 - (day / 9) ? 2048 : 1024),
        text => text.StartsWith(Measurements.Metadata, StringComparison.Ordinal));

    [Fact]
    public void AnHourHasAYearAndWholeCompactionsInEachQuarter()
    {
        var plan = new SoakPlan(Minutes: 60, Seed: 1);
        Assert.True(plan is { IsLong: true, Days: >= 365, Entries: >= 50_000 });
        Assert.Equal(0, plan.EntriesAfter(plan.Days / 4) % 10_000);
    }

    private static string[] Objections(Func<int, string, double> valueOf)
    {
        Sample[] samples =
        [
            .. from day in Enumerable.Range(1, Days)
               from measure in s_measures
               from host in s_hosts
               select new Sample(day, measure, host, valueOf(day, host)),
        ];
        return [.. Growth.Judge(samples, Days).Where(one => one.Holds == false).Select(one => one.Text)];
    }
}
