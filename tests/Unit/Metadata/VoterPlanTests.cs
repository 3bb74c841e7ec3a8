using Ublk.ControlPlane.Metadata;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>Which nodes should keep the metadata, given their known state.</summary>
public sealed class VoterPlanTests
{
    [Theory]
    [InlineData(1, "a", "None")]
    [InlineData(2, "a", "None")]
    [InlineData(3, "a", "Grow +b +c")]
    [InlineData(5, "a", "Grow +b +c")]
    [InlineData(5, "d", "Grow +a +b")]
    [InlineData(3, "ab", "Complete +c")]
    [InlineData(5, "ba", "Complete +c")]
    [InlineData(2, "ab", "Undo -b")]
    [InlineData(3, "abc", "None")]
    [InlineData(5, "aec", "None")]
    public void ThereAreOneOrThree(int nodes, string voters, string step) =>
        Assert.Equal(step, Next(Of(nodes), voters));

    [Theory]
    [InlineData("bc", "a", "Grow +d +e")]
    [InlineData("bcd", "a", "None")]
    [InlineData("c", "ab", "Complete +d")]
    [InlineData("cde", "ab", "None")]
    public void ASilentNodeIsNotChosen(string silent, string voters, string step) =>
        Assert.Equal(step, Next(Of(5), voters, silent));

    [Fact]
    public void OfTwoNodesTheOtherOneIsNotLeftAloneWhileItIsSilent() =>
        Assert.Equal("None", Next(Of(2), "ab", "b"));

    [Fact]
    public void OtherDomainsComeFirst()
    {
        ClusterWorld world = Of(5);
        Change(world, 1, domain: "r1");
        Change(world, 2, domain: "r1");
        Change(world, 3, domain: "r2");
        Change(world, 4, domain: "r2");
        Assert.Equal("Grow +c +e", Next(world, "a"));
        Change(world, 5, domain: "r1");
        Assert.Equal("Grow +c +b", Next(world, "a"));
    }

    [Fact]
    public void DrainingAndCordonedNodesAreChosenLast()
    {
        ClusterWorld world = Of(4);
        Change(world, 2, NodeStanding.Draining);
        Assert.Equal("Grow +c +d", Next(world, "a"));
        Change(world, 3, NodeStanding.Cordoned);
        Assert.Equal("Grow +d +b", Next(world, "a"));
        Assert.Equal("None", Next(world, "abd"));
    }

    [Fact]
    public void ARemovedVoterIsReplaced()
    {
        ClusterWorld world = Of(4);
        Change(world, 2, NodeStanding.Removed);
        Assert.Equal("Replace -b +d", Next(world, "abc"));
        Assert.Equal("None", Next(world, "abc", silent: "d"));

        // The one that leads does not remove itself.
        Assert.Equal("None", Next(world, "bac"));
        Change(world, 4, NodeStanding.Removed);
        Assert.Equal("None", Next(world, "abc"));
        Assert.Equal("Undo -b", Next(world, "ab"));
    }

    [Theory]
    [InlineData(3, "c", "a", "", "Grow +c +b")]
    [InlineData(2, "b", "a", "", "None")]
    [InlineData(5, "de", "a", "", "Grow +d +b")]
    [InlineData(4, "d", "abc", "", "Replace -c +d")]
    [InlineData(4, "d", "cab", "", "Replace -b +d")]
    [InlineData(4, "d", "abc", "b", "Replace -b +d")]
    [InlineData(4, "d", "abc", "d", "None")]
    [InlineData(4, "d", "abd", "", "None")]
    [InlineData(5, "de", "abd", "", "None")]
    public void OneWitnessVotes(int nodes, string witnesses, string voters, string silent, string step) =>
        Assert.Equal(step, Next(Of(nodes, witnesses), voters, silent));

    [Fact]
    public void AWitnessTakesThePlaceOfTheVoterThatIsMissedLeast()
    {
        ClusterWorld world = Of(4, witnesses: "d");
        Change(world, 1, domain: "r1");
        Change(world, 2, domain: "r1");
        Assert.Equal("Replace -b +d", Next(world, "abc"));
        Change(world, 3, NodeStanding.Draining);
        Assert.Equal("Replace -c +d", Next(world, "abc"));
        Change(world, 4, NodeStanding.Cordoned);
        Assert.Equal("None", Next(world, "abc"));
    }

    [Theory]
    [InlineData("d", 9_999, false, "None")]
    [InlineData("d", 10_000, false, "Replace -b +c")]
    [InlineData("d", 59_999, true, "None")]
    [InlineData("d", 60_000, true, "Replace -b +c")]
    [InlineData("", 599_999, false, "None")]
    [InlineData("", 600_000, false, "Replace -b +c")]
    public void ASilentVoterIsReplaced(string witnesses, long silentMs, bool isAnnounced, string step)
    {
        ClusterWorld world = Of(4, witnesses);
        Assert.Equal(step, Next(world, "abd", "b", Watch(world, 2, new NodeSilence(silentMs, isAnnounced))));
    }

    [Theory]
    [InlineData(3, true, 2_999, "", "None")]
    [InlineData(3, true, 3_000, "", "Replace -b +b")]
    [InlineData(4, true, 3_000, "", "Replace -b +b")]
    [InlineData(3, true, 3_000, "c", "None")]
    [InlineData(3, false, 60_000, "", "None")]
    [InlineData(4, false, 59_999, "", "None")]
    [InlineData(4, false, 60_000, "", "Replace -b +d")]
    public void AVoterWithoutALogIsReplaced(int nodes, bool isLost, long forMs, string silent, string step)
    {
        ClusterWorld world = Of(nodes);
        var watch = new VoterWatch();
        foreach (long nowMs in (long[])[0, forMs])
        {
            watch.See(world.State, _ => default, nowMs);
            watch.SeeLog(AddressOf('b'), new LogFault("it is broken", isLost));
        }

        Assert.Equal(step, Next(world, "abc", silent, watch));
        watch.SeeLog(AddressOf('c'), new LogFault("it is full", IsLost: false));
        Assert.Equal("None", Next(world, "abc", silent, watch));
    }

    [Fact]
    public void AVolumeThatMayDegradeShortensTheLimit()
    {
        ClusterWorld world = Of(4);
        world.Done(Volume("v", 1, 2, 3) with { Degrade = DegradePolicy.Auto });
        Assert.Equal("Replace -b +c", Next(world, "abd", "b", Watch(world, 2, new NodeSilence(10_000))));
    }

    [Theory]
    [InlineData("")] // It has just returned.
    [InlineData("bc")] // The spare is down too.
    [InlineData("bd")] // So is the voter that would stay.
    public void AReplacementNeedsEveryoneElse(string silent)
    {
        ClusterWorld world = Of(4, witnesses: "d");
        Assert.Equal("None", Next(world, "abd", silent, Watch(world, 2, new NodeSilence(10_000))));
    }

    [Fact]
    public void AWitnessThatWasAwayVotesAgainAfterAMinute()
    {
        ClusterWorld world = Of(4, witnesses: "d");
        VoterWatch watch = Watch(world, 4, new NodeSilence(10_000));
        Assert.Equal("Replace -d +c", Next(world, "abd", "d", watch));
        watch.See(world.State, _ => default, 59_999);
        Assert.Equal("None", Next(world, "abc", "", watch));

        // As the only spare it is taken at once.
        Assert.Equal("Complete +d", Next(world, "ab", "c", watch));
        watch.See(world.State, _ => default, 60_000);
        Assert.Equal("Replace -c +d", Next(world, "abc", "", watch));
    }

    [Fact]
    public void AWitnessThatCannotBeAddedLeavesItsPlaceToAnother()
    {
        ClusterWorld world = Of(4, witnesses: "d");
        var watch = new VoterWatch();
        watch.Fail(AddressOf('d'), hasLeftTwo: true);
        Assert.Equal("Complete +c", Next(world, "ab", "", watch));
        watch.See(world.State, _ => default, 599_999);
        Assert.Equal("None", Next(world, "abc", "", watch));
    }

    [Fact]
    public void ANodeWithoutDisksVotesOnlyForTheSakeOfADomain()
    {
        ClusterWorld world = Of(4);
        world.Done(new SetDisks(2, world.State.Node(2)!.Version, []));
        Assert.Equal("Grow +c +d", Next(world, "a"));
        Assert.Equal("Replace -b +d", Next(world, "abc"));
        Assert.Equal("None", Next(world, "abc", silent: "c"));
        Change(world, 3, domain: "rack");
        Change(world, 4, domain: "rack");
        Assert.Equal("None", Next(world, "abc"));
    }

    private static VoterWatch Watch(ClusterWorld world, uint silent, NodeSilence silence)
    {
        var watch = new VoterWatch();
        watch.See(world.State, node => node == silent ? silence : default, 0);
        return watch;
    }

    // Voters are named by letters, the first one leads.
    private static string Next(
        ClusterWorld world, string voters, string silent = "", VoterWatch? watch = null)
    {
        string[] addresses = [.. voters.Select(AddressOf)];
        VoterStep step = VoterPlan.Next(
            world.State, addresses, addresses[0],
            address => !silent.Select(AddressOf).Contains(address, StringComparer.Ordinal),
            watch ?? new VoterWatch());
        IEnumerable<string> leaving = step.Leaving is { } gone ? [$"-{gone[0]}"] : [];
        return string.Join(' ', leaving.Concat(step.Joining.Select(address => $"+{address[0]}"))
            .Prepend($"{step.Kind}"));
    }

    private static string AddressOf(char name) => Candidate($"{name}").Address;

    private static void Change(
        ClusterWorld world, uint node, NodeStanding? standing = null, string? domain = null) =>
        world.Done(new ChangeNode(node, world.State.Node(node)!.Version)
        {
            Standing = standing, Domain = domain,
        });
}
