using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Xunit;
using Member = Ublk.Tests.Unit.Metadata.Raft.RaftTestCluster.Member;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>One voter becomes three, a lost one is replaced, and nothing else is allowed.</summary>
[Trait("Kind", "Integration")]
public sealed class RaftMembershipTests
{
    [Fact]
    public async Task OneBecomesThreeUnderLoad()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member first = cluster.Members[0];
        Member second = await cluster.StartAsync(cluster.NewMember());
        Member third = await cluster.StartAsync(cluster.NewMember());
        using var enough = new CancellationTokenSource();
        int written = 0;
        Task[] writers = [.. Enumerable.Range(0, 3).Select(async writer =>
        {
            while (!enough.IsCancellationRequested)
            {
                await cluster.ProposeAsync($"{writer}-{Interlocked.Increment(ref written)}");
            }
        })];
        await Wait.UntilAsync(() => Volatile.Read(ref written) > 20, "nothing is written");
        await first.Log.GrowToThreeAsync(second.EndPoint, third.EndPoint);
        int before = Volatile.Read(ref written);
        await Wait.UntilAsync(() => Volatile.Read(ref written) > before + 20, "it stopped");
        await enough.CancelAsync();
        await Task.WhenAll(writers);
        string[] commands = await cluster.SettledAsync();
        Assert.Equal(written, commands.Distinct(StringComparer.Ordinal).Count());
        Assert.Equal(3, second.Log.Voters.Count);

        // Repeating a completed change succeeds.
        Member leader = await cluster.LeaderAsync();
        Member[] others = [.. cluster.Members.Where(member => member != leader)];
        await leader.Log.GrowToThreeAsync(others[0].EndPoint, others[1].EndPoint);
    }

    // The leader and the fast voter are a majority without the slow one.
    [Fact]
    public async Task ASlowVoterKnowsOfAChangeWhenItEnds()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member slow = cluster.NewMember();
        using var line = new SlowLine(slow.EndPoint, TimeSpan.FromMilliseconds(200));
        await slow.StartAsync(cluster.Options(slow) with { Listen = line.Behind });
        Member fast = await cluster.StartAsync(cluster.NewMember());
        await cluster.ChangeAsync(leader => leader.Log.GrowToThreeAsync(fast.EndPoint, slow.EndPoint));
        await slow.StopAsync();
        Assert.Equal(3, (await RaftRecovery.LookAsync(slow.Directory)).Voters.Count);
    }

    [Fact]
    public async Task ALostVoterIsReplaced()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        await cluster.ProposeAsync("a");
        _ = await cluster.SettledAsync();
        Member leader = await cluster.LeaderAsync();
        Member lost = cluster.Running.First(member => member != leader);
        await lost.StopAsync();
        Member fresh = await cluster.StartAsync(cluster.NewMember());
        await cluster.ChangeAsync(at => at.Log.ReplaceVoterAsync(lost.EndPoint, fresh.EndPoint));
        leader = await cluster.LeaderAsync();
        await cluster.ProposeAsync("b");
        Assert.Equal(["a", "b"], await cluster.SettledAsync());
        Assert.DoesNotContain(lost.EndPoint, fresh.Log.Voters);
        Assert.Equal(3, fresh.Log.Voters.Count);

        // The new voter counts: with it, the loss of another one does no harm.
        await cluster.Running.First(member => member != leader && member != fresh).StopAsync();
        await cluster.ProposeAsync("c");
        Assert.Equal(["a", "b", "c"], await cluster.SettledAsync());

        // The lost one comes back empty, in the place of the one that was stopped.
        lost.Wipe();
        await cluster.StartAsync(lost);
        Member gone = cluster.Members.First(member => !member.IsRunning);
        await cluster.ChangeAsync(at => at.Log.ReplaceVoterAsync(gone.EndPoint, lost.EndPoint));
        Assert.Equal(["a", "b", "c"], await cluster.SettledAsync());
    }

    [Fact]
    public async Task ALostVoterComesBackEmptyInItsOwnPlace()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        await cluster.ProposeAsync("a");
        _ = await cluster.SettledAsync();
        Member leader = await cluster.LeaderAsync();
        Member lost = cluster.Running.First(member => member != leader);
        await lost.StopAsync();
        lost.Wipe();
        await cluster.ChangeAsync(at => at.Log.ReplaceVoterAsync(
            lost.EndPoint, lost.EndPoint,
            async () =>
            {
                Assert.DoesNotContain(lost.EndPoint, at.Log.Voters);
                await cluster.StartAsync(lost);
            }));
        await cluster.ProposeAsync("b");
        Assert.Equal(["a", "b"], await cluster.SettledAsync());
        leader = await cluster.LeaderAsync();
        await cluster.Running.First(member => member != leader && member != lost).StopAsync();
        await cluster.ProposeAsync("c");
        Assert.Equal(["a", "b", "c"], await cluster.SettledAsync());
    }

    [Fact]
    public async Task AGrowthWithAVoterThatDoesNotFollowChangesNothing()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member first = cluster.Members[0];
        Member second = await cluster.StartAsync(cluster.NewMember());
        Member third = cluster.NewMember(); // Not started: it cannot be added.
        RaftException refused = await Assert.ThrowsAsync<RaftException>(
            () => first.Log.GrowToThreeAsync(second.EndPoint, third.EndPoint));
        Assert.Equal(third.EndPoint, refused.Joining);
        Assert.Equal([first.EndPoint], first.Log.Voters);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task AChangeInterruptedAtTwoVotersIsCompletedOrUndone(bool isCompleted)
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync();
        Member leader = await cluster.LeaderAsync();
        Member[] others = [.. cluster.Members.Where(member => member != leader)];
        await others[0].StopAsync();
        Member fresh = cluster.NewMember();
        await ExpectRefusalAsync(() => leader.Log.ReplaceVoterAsync(
            others[0].EndPoint, fresh.EndPoint, () => throw new IOException("it cannot be prepared")));
        Assert.Equal(2, leader.Log.Voters.Count);
        await cluster.ProposeAsync("a");
        if (isCompleted)
        {
            await cluster.StartAsync(fresh);
            await cluster.ChangeAsync(at => at.Log.AddVoterAsync(fresh.EndPoint));
        }
        else
        {
            await leader.Log.RemoveVoterAsync(others[1].EndPoint);
            await others[1].StopAsync();
        }

        await cluster.ProposeAsync("b");
        Assert.Equal(["a", "b"], await cluster.SettledAsync());
        Assert.Equal(isCompleted ? 3 : 1, leader.Log.Voters.Count);
    }

    [Fact]
    public async Task OtherNumbersAreRefused()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member first = cluster.Members[0];
        Member second = await cluster.StartAsync(cluster.NewMember());
        Member third = await cluster.StartAsync(cluster.NewMember());
        await ExpectRefusalAsync(() => first.Log.AddVoterAsync(second.EndPoint));
        await ExpectRefusalAsync(() => first.Log.RemoveVoterAsync(first.EndPoint));
        await ExpectRefusalAsync(() => first.Log.GrowToThreeAsync(second.EndPoint, second.EndPoint));
        await ExpectRefusalAsync(() => first.Log.GrowToThreeAsync(first.EndPoint, second.EndPoint));
        await ExpectRefusalAsync(() => first.Log.ReplaceVoterAsync(first.EndPoint, second.EndPoint));
        await first.Log.GrowToThreeAsync(second.EndPoint, third.EndPoint);
        Member leader = await cluster.LeaderAsync();
        Member other = cluster.Members.First(member => member != leader);
        var stranger = RaftTestCluster.FreeEndPoint();
        await ExpectRefusalAsync(() => leader.Log.AddVoterAsync(stranger));
        await ExpectRefusalAsync(() => leader.Log.RemoveVoterAsync(other.EndPoint));
        await ExpectRefusalAsync(() => leader.Log.ReplaceVoterAsync(leader.EndPoint, stranger));
        await ExpectRefusalAsync(() => leader.Log.ReplaceVoterAsync(other.EndPoint, other.EndPoint));
        await ExpectRefusalAsync(() => leader.Log.GrowToThreeAsync(other.EndPoint, stranger));
        Assert.Equal(3, leader.Log.Voters.Count);
        RaftException refused = await Assert.ThrowsAsync<RaftException>(
            () => other.Log.ReplaceVoterAsync(leader.EndPoint, stranger));
        Assert.Equal(RaftError.NotLeader, refused.Error);
    }

    // The first voter was killed after adding the second, before the second learned of it.
    [Fact]
    public async Task AJoiningVoterVotesForKnownVoters()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member first = cluster.Members[0];
        await cluster.ProposeAsync("a");
        await first.StopAsync();
        Member second = cluster.NewMember();
        VoterStore.Write(
            Path.Combine(first.Directory, "voters"), new VoterSet([first.EndPoint, second.EndPoint]), 1000);
        await second.StartAsync(cluster.Options(second) with { KnownVoters = [first.EndPoint] });
        await cluster.StartAsync(first);
        await cluster.ProposeAsync("b");
        Assert.Equal(["a", "b"], await cluster.SettledAsync());
    }

    private static async Task ExpectRefusalAsync(Func<Task> change)
    {
        RaftException refused = await Assert.ThrowsAsync<RaftException>(change);
        Assert.True(refused.Error == RaftError.Membership, $"{refused}");
    }
}
