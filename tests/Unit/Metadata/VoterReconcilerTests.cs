using Ublk.ControlPlane.Metadata;
using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Unit.Metadata.ClusterWorld;

namespace Ublk.Tests.Unit.Metadata;

/// <summary>The cluster reaches the proper number of voters despite failures.</summary>
[Trait("Kind", "Integration")]
public sealed class VoterReconcilerTests
{
    [Fact]
    public async Task VotersComeWithNodes()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        Assert.False(Directory.Exists(cluster.Nodes[1].LogPath));
        _ = await cluster.JoinAsync();
        await ThreeAsync(cluster);
        _ = await cluster.JoinAsync();
        _ = await cluster.JoinAsync();
        await cluster.Nodes[4].DoneAsync(Volume("v", 1));
        await ThreeAsync(cluster);
        Assert.Equal(3, cluster.Nodes.Count(node => node.Metadata.IsVoter));
    }

    [Theory]
    [InlineData("before the invitation")]
    [InlineData("invited")]
    [InlineData("two voters")]
    [InlineData("three voters")]
    public async Task ALeaderThatIsLostInTheMiddleIsNoHarm(string step)
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(2);
        TestNode first = cluster.First, second = cluster.Nodes[1];
        var lost = new TaskCompletionSource();
        if (step is "before the invitation" or "invited")
        {
            second.Invited = async () =>
            {
                if (step == "invited")
                {
                    await second.Metadata.InviteAsync([first.Address]);
                }

                lost.TrySetResult();
                throw new MetadataException(MetadataError.OutcomeUnknown, "lost");
            };
        }
        else
        {
            _ = Task.Run(async () =>
            {
                int voters = step == "two voters" ? 2 : 3;
                await Wait.UntilAsync(
                    () => RaftDirectory.ReadVoters(first.LogPath).Count >= voters, step);
                lost.TrySetResult();
            });
        }

        _ = await cluster.JoinAsync();
        await lost.Task.WaitAsync(Wait.Limit);
        await first.StopAsync();
        second.Invited = null;
        await first.StartAsync();
        await ThreeAsync(cluster);
        await second.DoneAsync(Volume("v", 1));
        await first.StopAsync();
        await second.DoneAsync(Volume("w", 1));
    }

    [Fact]
    public async Task ARemovedVoterIsReplacedAndDeletesItsLog()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(4);
        TestNode leader = await cluster.LeaderAsync();
        TestNode removed = cluster.Nodes.First(node => node != leader && node.Metadata.IsVoter);
        uint number = (uint)(cluster.Nodes.ToList().IndexOf(removed) + 1);
        ulong version = leader.Metadata.State.Node(number)!.Version;
        await leader.DoneAsync(new ChangeNode(number, version) { Standing = NodeStanding.Removed });
        await ThreeAsync(cluster, without: removed);
        await Wait.UntilAsync(() => !Directory.Exists(removed.LogPath), "it has its log still");
        Assert.False(removed.Metadata.IsVoter);
        Assert.Equal("", removed.Metadata.State.Authority!.KeyPem);
        await leader.DoneAsync(Volume("v", leader == cluster.First ? 1u : 2));
    }

    [Fact]
    public async Task ALostVoterIsReplacedAndFindsThatOutWhenItComesBack()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(4);
        TestNode leader = await cluster.LeaderAsync();
        TestNode lost = cluster.Nodes.First(node => node != leader && node.Metadata.IsVoter);
        TestNode spare = cluster.Nodes.First(node => !node.Metadata.IsVoter);
        await lost.StopAsync();
        await UntilReplacedAsync(cluster, lost);
        await spare.DoneAsync(Volume("v", 1));
        await Wait.UntilAsync(() => spare.Metadata.IsVoter, "it does not know that it votes");

        // At first no node can reach it.
        lost.IsCutOff = true;
        await lost.StartAsync(hasKeeper: false);
        Assert.True(lost.Metadata.IsVoter);
        MetadataException stays = await Assert.ThrowsAsync<MetadataException>(
            () => lost.Metadata.DismissAsync());
        Assert.Contains("as far as it knows", stays.Message, StringComparison.Ordinal);
        lost.IsCutOff = false;
        await Wait.UntilAsync(() => !Directory.Exists(lost.LogPath), "it has its log still");
        await cluster.SettledAsync();

        // It happens at once if a peer answers at startup.
        leader = await cluster.LeaderAsync();
        TestNode next = cluster.Nodes.First(node => node != leader && node.Metadata.IsVoter);
        await next.StopAsync();
        await UntilReplacedAsync(cluster, next);
        await next.StartAsync();
        Assert.False(Directory.Exists(next.LogPath));
        Assert.False(next.Metadata.IsVoter);
        await next.DoneAsync(Volume("w", 1));
    }

    [Fact]
    public async Task OfThreeNodesOneComesBackWithNothing()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(3);
        await cluster.First.DoneAsync(Volume("v", 1));
        TestNode leader = await cluster.LeaderAsync();
        TestNode lost = cluster.Nodes.First(node => node != leader);
        await lost.StopAsync();
        Directory.Delete(lost.Root, recursive: true);
        await lost.StartAsync();
        MetadataException refused = await Assert.ThrowsAsync<MetadataException>(
            () => lost.Metadata.InviteAsync([.. cluster.Nodes.Select(node => node.Address)]));
        Assert.Contains("has lost its copy of the log", refused.Message, StringComparison.Ordinal);
        await ThreeAsync(cluster);
        leader = await cluster.LeaderAsync();
        await cluster.Nodes.First(node => node != lost && node != leader).StopAsync();
        await lost.DoneAsync(Volume("w", 1));
        Assert.NotNull(lost.Metadata.State.Volume("v"));
    }

    // The removal would be committed, and leave the leader with a voter that is down.
    [Fact]
    public async Task ALiveVoterStaysWhileTheOtherIsDown()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(4);
        TestNode leader = await cluster.LeaderAsync();
        TestNode[] followers = [.. cluster.Nodes.Where(node => node != leader && node.Metadata.IsVoter)];
        await followers[0].StopAsync();
        string spare = cluster.Running.First(node => !node.Metadata.IsVoter).Address;
        RaftException refused = await Assert.ThrowsAsync<RaftException>(
            () => leader.Metadata.ChangeVotersAsync(new(VoterStepKind.Replace, followers[1].Address, spare)));
        Assert.Contains("does not follow the log", refused.Message, StringComparison.Ordinal);
        await leader.DoneAsync(Volume("v", 1));
    }

    [Fact]
    public async Task AnActiveVoterRefusesDismissal()
    {
        await using MetadataTestCluster cluster = await MetadataTestCluster.OfAsync(3);
        foreach (TestNode node in cluster.Nodes)
        {
            _ = await Assert.ThrowsAsync<MetadataException>(() => node.Metadata.DismissAsync());
            await node.Metadata.InviteAsync(node.Metadata.Voters);
            Assert.True(node.Metadata.IsVoter);
        }

        // A message from before it became a voter changes nothing.
        TestNode leader = await cluster.LeaderAsync();
        TestNode other = cluster.Nodes.First(node => node != leader);
        _ = await Assert.ThrowsAsync<MetadataException>(
            () => other.Metadata.InviteAsync([leader.Address]));
        Assert.True(other.Metadata.IsVoter);
        await other.DoneAsync(Volume("v", 1));
    }

    private static Task ThreeAsync(MetadataTestCluster cluster, TestNode? without = null) =>
        Wait.UntilAsync(
            () => cluster.Running.Count(node => node.Metadata.IsVoter && node != without) == 3 &&
                Array.TrueForAll(cluster.Running, node => node.Metadata.Voters is { Count: 3 } voters &&
                    !voters.Contains(without?.Address ?? "", StringComparer.Ordinal)),
            "there are not three voters");

    private static async Task UntilReplacedAsync(MetadataTestCluster cluster, TestNode lost)
    {
        lost.IsAbsent = true;
        await ThreeAsync(cluster, without: lost);
        lost.IsAbsent = false;
    }
}
