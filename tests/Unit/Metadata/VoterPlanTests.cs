using Ublk.Node.Metadata;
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
    public void WhoDoesNotAnswerIsNotChosen(string silent, string voters, string step) =>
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
    public void WhoIsToGoComesLast()
    {
        ClusterWorld world = Of(4);
        Change(world, 2, NodeStanding.Draining);
        Assert.Equal("Grow +c +d", Next(world, "a"));
        Change(world, 3, NodeStanding.Cordoned);
        Assert.Equal("Grow +d +b", Next(world, "a"));
        Assert.Equal("None", Next(world, "abd"));
    }

    [Fact]
    public void WhoWasRemovedIsReplaced()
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

    // Voters are named by letters, the first one leads.
    private static string Next(ClusterWorld world, string voters, string silent = "")
    {
        string[] addresses = [.. voters.Select(AddressOf)];
        VoterStep step = VoterPlan.Next(
            world.State, addresses, addresses[0],
            address => !silent.Select(AddressOf).Contains(address, StringComparer.Ordinal));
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
