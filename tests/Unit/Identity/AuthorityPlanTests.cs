using Ublk.ControlPlane.Identity;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>When the leader replaces the authority, and when it drops a former one.</summary>
public sealed class AuthorityPlanTests
{
    private static readonly AuthorityTerm s_first = Term("first", 2027);

    [Theory]
    [InlineData("V2034", true)]
    [InlineData("V2033", false)]
    [InlineData("V2034 V2034 V2027", true)]
    [InlineData("V2040 V2027 V2027", false)]
    [InlineData("V2040 V V", false)]
    [InlineData("V2034 N", false)]
    [InlineData("V2034 N2034 N", true)]
    [InlineData("V2034 V2027 V2027 N2034 N2034", false)]
    [InlineData("V1970", false)]
    public void MostVotersAndMostMembersMustConfirmTheClock(string clocks, bool replaces) =>
        Assert.Equal(replaces, Run(new([s_first]), minutes: 60, clocks)?.Replaces == true);

    [Theory]
    [InlineData("V2027 N2027")]
    [InlineData("V2040 N2027")]
    public void TheHourBeginsAgainAfterAnyDoubt(string doubt)
    {
        var plan = new AuthorityPlan([s_first]);
        Assert.Null(Run(plan, 59, "V2040 N2040") ?? Run(plan, 1, doubt) ?? Run(plan, 59, "V2040 N2040"));
        Assert.NotNull(Run(plan, 1, "V2040 N2040"));
    }

    [Fact]
    public void ALastingDisputeIsReportedUntilTheClockIsRight()
    {
        var plan = new AuthorityPlan([s_first]);
        _ = Run(plan, 59, "V2040 N2027");
        Assert.Null(plan.Problem);
        _ = Run(plan, 1, "V2040 N2027");
        Assert.Contains("the clock of node n1 says 2027", plan.Problem, StringComparison.Ordinal);
        _ = Run(plan, 1, "V2027 N2027");
        Assert.Null(plan.Problem);
    }

    [Theory]
    [InlineData("V2028", true)]
    [InlineData("V1970", false)]
    public void AnAuthorityFromTheFutureIsReplacedIfAFormerOneIsValid(string clocks, bool replaces) =>
        Assert.Equal(replaces, Run(new([Term("wrong", 2040), s_first]), 60, clocks)?.Replaces == true);

    [Theory]
    [InlineData("V2036 V2036 V2036", "second", false)]
    [InlineData("V2038 V2038 V2038", "second", true)]
    [InlineData("V2038 V2038 V2038", "first", false)]
    [InlineData("V2038 V2038 V", "second", false)]
    public void AnExpiredAuthorityStaysWhileAMemberMayUseIt(string clocks, string issuer, bool isDropped)
    {
        AuthorityChange? change = Run(new([Term("second", 2034), s_first]), 60, clocks, issuer);
        Assert.Equal(isDropped, change is { Replaces: false, Dropped: ["first"] });
        Assert.Equal(isDropped, change is not null);
    }

    private static DateTimeOffset Year(int year) => new(year, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private static AuthorityTerm Term(string key, int year) => new(key, new(Year(year), Year(year + 10)));

    // Each word is a voter or another node, with the year on its clock unless it is silent. The first leads.
    private static AuthorityChange? Run(
        AuthorityPlan plan, int minutes, string clocks, string issuer = "first")
    {
        PolledMember[] members =
        [
            .. clocks.Split(' ').Select((word, i) => new PolledMember(
                $"n{i}", word[0] == 'V', word.Length == 1 ? null : new(Year(int.Parse(word[1..])), issuer))),
        ];
        DateTimeOffset now = members[0].Report!.Now;
        for (int second = 0; second < 60 * minutes; second++)
        {
            if (plan.Pass(TimeSpan.FromSeconds(1), now) && plan.Decide(members, now) is { } change)
            {
                return change;
            }
        }

        return null;
    }
}
