using Ublk.Common;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>
/// Node clocks always differ by minutes, and sometimes by more than the cluster can tolerate.
/// </summary>
[Trait("Kind", "Integration")]
public sealed class ClockTests
{
    // The issuer's clock was ahead when it created the cluster, and has been corrected since.
    [Fact]
    public async Task NodesJoinAndRotateThoughTheClockIsBehindTheFirstMomentOfTheCluster()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        CalendarNode first = cluster.Nodes[0];
        first.Clock.Offset = TimeSpan.FromMinutes(-15);
        await cluster.NewNode().BeginAsync(await cluster.TokenAsync());
        foreach (CalendarNode node in cluster.Nodes)
        {
            _ = await first.Operations.Nodes.RotateAsync(node.Name, CancellationToken.None);
        }

        Assert.Equal(2, (await first.Operations.Nodes.NodesAsync(CancellationToken.None))
            .Count(node => node.IsReachable));
    }

    [Theory]
    [InlineData(-400, 0, "the clock of the node at", "the cluster's authority was made on")]
    [InlineData(400, 0, "the clock of node b", "that of the node at")]
    [InlineData(0, 400, "the clock of node b", "that of the node at")]
    public async Task AClockThatIsFarOffIsNamedAndNobodyIsAdmitted(
        int issuingDays, int joiningDays, params string[] words)
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        CalendarNode first = cluster.Nodes[0], late = cluster.NewNode();
        string token = await cluster.TokenAsync();
        first.Clock.Offset = TimeSpan.FromDays(issuingDays);
        late.Clock.Offset = TimeSpan.FromDays(joiningDays);
        CommandException refused = await Assert.ThrowsAsync<CommandException>(() => late.BeginAsync(token));
        Assert.All(words, word => Assert.Contains(word, refused.Message, StringComparison.Ordinal));
        Assert.Contains("set", refused.Message, StringComparison.Ordinal);
        Assert.Single(first.Runtime.Metadata.State.Nodes);

        // The join token was not used up.
        first.Clock.Offset = late.Clock.Offset = TimeSpan.Zero;
        await late.BeginAsync(token);
    }

    [Fact]
    public async Task ATokenFromTheFutureAdmitsNobody()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(1);
        cluster.Clock.Offset = TimeSpan.FromDays(45);
        string token = await cluster.TokenAsync();
        cluster.Clock.Offset = TimeSpan.Zero;
        CommandException refused =
            await Assert.ThrowsAsync<CommandException>(() => cluster.NewNode().BeginAsync(token));
        Assert.Contains("dated in the future", refused.Message, StringComparison.Ordinal);
    }

    [Fact]
    public async Task ANodeKeepsItsKeyWhereTheClocksAreFarApart()
    {
        await using CalendarCluster cluster = await CalendarCluster.OfAsync(2);
        CalendarNode first = cluster.Nodes[0], other = cluster.Nodes[1];
        string before = await File.ReadAllTextAsync(Path.Combine(other.Data, "node.pem"));
        other.Clock.Offset = TimeSpan.FromDays(-30);
        CommandException refused = await Assert.ThrowsAsync<CommandException>(
            () => first.Operations.Nodes.RotateAsync("b", CancellationToken.None));
        Assert.Contains("the clock of node b says", refused.Message, StringComparison.Ordinal);
        Assert.Equal(
            before, await File.ReadAllTextAsync(Path.Combine(other.Data, "node.pem")),
            StringComparer.Ordinal);
        other.Clock.Offset = TimeSpan.Zero;
        _ = await first.Operations.Nodes.RotateAsync("b", CancellationToken.None);
        Assert.NotEqual(
            before, await File.ReadAllTextAsync(Path.Combine(other.Data, "node.pem")),
            StringComparer.Ordinal);
    }
}
