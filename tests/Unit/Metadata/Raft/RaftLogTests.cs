using System.Text;
using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Xunit;
using Member = Ublk.Tests.Unit.Metadata.Raft.RaftTestCluster.Member;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>What is proposed is applied everywhere in one order, and survives the loss of a leader.</summary>
[Trait("Kind", "Integration")]
public sealed class RaftLogTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task EveryVoterAppliesTheSameInTheSameOrder(bool isSecured)
    {
        using TestAuthority? authority = isSecured ? new TestAuthority(TimeProvider.System) : null;
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync(authority);
        string[] answers = await Task.WhenAll(Enumerable.Range(0, 8).Select(async writer =>
        {
            string last = "";
            for (int i = 0; i < 10; i++)
            {
                last = await cluster.ProposeAsync($"{writer}-{i}");
            }

            return last;
        }));
        string[] commands = await cluster.SettledAsync();
        Assert.Equal(80, commands.Distinct(StringComparer.Ordinal).Count());
        Assert.All(answers, answer =>
        {
            string[] words = answer.Split(' ');
            Assert.Equal(words[1], commands[int.Parse(words[0]) - 1]);
        });
        Assert.Equal(isSecured, authority?.Seen.Count > 0);
    }

    [Fact]
    public async Task AFollowerNamesTheLeaderAndDoesNothing()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        await cluster.ProposeAsync("a");
        _ = await cluster.SettledAsync();
        Member leader = await cluster.LeaderAsync();
        foreach (Member follower in cluster.Running.Where(member => member != leader))
        {
            await Wait.UntilAsync(() => follower.Log.Leader is not null, "nobody leads");
            RaftException refused = await Assert.ThrowsAsync<RaftException>(
                () => follower.Log.ProposeAsync("b"u8.ToArray()));
            Assert.Equal(RaftError.NotLeader, refused.Error);
            Assert.Equal(follower.Log.Leader, refused.Leader);
            refused = await Assert.ThrowsAsync<RaftException>(() => follower.Log.BarrierAsync());
            Assert.Equal(RaftError.NotLeader, refused.Error);
        }

        Assert.Equal(["a"], await cluster.SettledAsync());
    }

    [Fact]
    public async Task ALeaderThatResignsVotesForAnotherAndMayLeadAgainLater()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        await cluster.ProposeAsync("a");
        _ = await cluster.SettledAsync();
        await cluster.Running.First(member => !member.Log.IsLeader).StopAsync();

        // Neither of the two is elected without the other's vote.
        Member first = await cluster.LeaderAsync();
        Member second = cluster.Running.Single(member => member != first);
        foreach (Member next in (Member[])[second, first])
        {
            while (await cluster.LeaderAsync() is var leader && leader != next)
            {
                await leader.Log.ResignAsync();
            }

            await cluster.ProposeAsync("b");
        }

        Assert.Equal(["a", "b", "b"], await cluster.SettledAsync());
    }

    [Fact]
    public async Task AReaderBehindABarrierSeesWhatWasAcknowledged()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        for (int i = 0; i < 10; i++)
        {
            await cluster.ProposeAsync($"{i}");
            Member leader = await cluster.LeaderAsync();
            try
            {
                await leader.Log.BarrierAsync();
                Assert.Equal($"{i}", leader.Machine.Commands[^1]);
            }
            catch (RaftException lost) when (lost.Error == RaftError.NotLeader)
            {
            }
        }
    }

    [Fact]
    public async Task NothingAcknowledgedIsLostWithItsLeader()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        var acknowledged = new List<string>();
        for (int round = 0; round < 2; round++)
        {
            Member leader = await cluster.LeaderAsync();
            var heard = new TaskCompletionSource();
            string batch = $"{round}";
            Task[] writers = [.. Enumerable.Range(0, 4).Select(i => WriteAsync(leader, $"{batch}-{i}"))];
            await heard.Task;
            await leader.StopAsync();
            await Task.WhenAll(writers);
            acknowledged.Add($"after {round}");
            await cluster.ProposeAsync($"after {round}");
            Assert.Empty(acknowledged.Except(
                (await cluster.LeaderAsync()).Machine.Commands, StringComparer.Ordinal));
            await cluster.StartAsync(leader);
            Assert.Empty(acknowledged.Except(await cluster.SettledAsync(), StringComparer.Ordinal));

            async Task WriteAsync(Member to, string name)
            {
                try
                {
                    for (int i = 0; ; i++)
                    {
                        await to.Log.ProposeAsync(Encoding.UTF8.GetBytes($"{name}-{i}"));
                        lock (acknowledged)
                        {
                            acknowledged.Add($"{name}-{i}");
                            _ = i > 5 && heard.TrySetResult();
                        }
                    }
                }
                catch (Exception lost) when (
                    lost is RaftException or InvalidOperationException or ObjectDisposedException)
                {
                    heard.TrySetResult();
                }
            }
        }

        Assert.True(acknowledged.Count > 10, $"{acknowledged.Count} commands only");
    }

    // Like a frozen process or a cut link: the peers get no error.
    [Fact]
    public async Task ALeaderThatHangsIsReplaced()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        await cluster.ProposeAsync("a");
        Member leader = await cluster.LeaderAsync();
        await leader.StopAsync();
        using var silent = new System.Net.Sockets.TcpListener(leader.EndPoint);
        await Wait.UntilAsync(() => TryListen(silent), "the port of the leader is free");
        await cluster.ProposeAsync("b");
        Assert.Equal(["a", "b"], await cluster.SettledAsync(), StringComparer.Ordinal);
    }

    // Its last connections may have the port for a moment.
    private static bool TryListen(System.Net.Sockets.TcpListener listener)
    {
        try
        {
            listener.Start();
            return true;
        }
        catch (System.Net.Sockets.SocketException)
        {
            return false;
        }
    }

    [Fact]
    public async Task AllComeBackFromTheirDisks()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        for (int i = 0; i < 20; i++)
        {
            await cluster.ProposeAsync($"{i}");
        }

        string[] before = await cluster.SettledAsync();
        foreach (Member member in cluster.Running)
        {
            await member.StopAsync();
        }

        await Task.WhenAll(cluster.Members.Select(member => cluster.StartAsync(member)));
        await cluster.ProposeAsync("again");
        string[] after = await cluster.SettledAsync();
        Assert.Equal([.. before, "again"], after);
        Assert.All(cluster.Members, member => Assert.Equal(3, member.Log.Voters.Count));
    }

    [Fact]
    public async Task WithoutAMajorityNothingIsAcknowledged()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        await cluster.ProposeAsync("a");
        Member leader = await cluster.LeaderAsync();
        foreach (Member other in cluster.Running.Where(member => member != leader))
        {
            await other.StopAsync();
        }

        RaftException lost = await Assert.ThrowsAsync<RaftException>(
            () => leader.Log.ProposeAsync("b"u8.ToArray()));
        Assert.Contains(lost.Error, (RaftError[])[RaftError.OutcomeUnknown, RaftError.NotLeader]);
        lost = await Assert.ThrowsAsync<RaftException>(() => leader.Log.BarrierAsync());
        Assert.Equal(RaftError.NotLeader, lost.Error);
        Assert.Equal(["a"], leader.Machine.Commands);
    }

    [Fact]
    public async Task AStrangerIsNotHeard()
    {
        using var authority = new TestAuthority(TimeProvider.System);
        using var other = new TestAuthority(TimeProvider.System);
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync(authority);
        await using RaftTestCluster strangers = await RaftTestCluster.OneAsync(other);
        Member second = await cluster.StartAsync(cluster.NewMember());
        Member stranger = await strangers.StartAsync(strangers.NewMember());
        RaftException refused = await Assert.ThrowsAsync<RaftException>(
            () => cluster.Members[0].Log.GrowToThreeAsync(stranger.EndPoint, second.EndPoint));
        Assert.Equal(RaftError.Membership, refused.Error);
        Assert.Equal([cluster.Members[0].EndPoint], cluster.Members[0].Log.Voters);
        await cluster.ProposeAsync("a");
        Assert.Empty(stranger.Machine.Commands);
    }

    [Fact]
    public async Task AMachineThatThrowsEndsTheLog()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        RaftLog log = cluster.Members[0].Log;
        RaftException failed = await Assert.ThrowsAsync<RaftException>(
            () => log.ProposeAsync(Encoding.UTF8.GetBytes(ListMachine.Poison)));
        Assert.Equal(RaftError.Faulted, failed.Error);
        RaftException fault = await log.Faulted.WaitAsync(Wait.Limit);
        Assert.Contains(ListMachine.Poison, fault.Message, StringComparison.Ordinal);
        failed = await Assert.ThrowsAsync<RaftException>(() => log.ProposeAsync("b"u8.ToArray()));
        Assert.Equal(RaftError.Faulted, failed.Error);
        Assert.False(log.IsLeader);
    }

    [Fact]
    public async Task CommandsHaveALength()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        RaftLog log = cluster.Members[0].Log;
        await Assert.ThrowsAsync<ArgumentException>(() => log.ProposeAsync(Array.Empty<byte>()));
        await Assert.ThrowsAsync<ArgumentException>(
            () => log.ProposeAsync(new byte[RaftLogOptions.MaxCommandBytes + 1]));
        Assert.NotEmpty(await log.ProposeAsync(new byte[RaftLogOptions.MaxCommandBytes]));
    }
}
