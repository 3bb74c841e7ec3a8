using Ublk.ControlPlane.Raft;
using Xunit;
using Member = Ublk.Tests.Unit.Metadata.Raft.RaftTestCluster.Member;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>One of three voters is left, and becomes the first of three again.</summary>
[Trait("Kind", "Integration")]
public sealed class RaftRecoveryTests
{
    [Theory]
    [InlineData(null)]
    [InlineData(20L)]
    public async Task TheLogIsRecoveredFromOneOfThreeVoters(long? snapshotInterval)
    {
        await using RaftTestCluster cluster =
            await RaftTestCluster.ThreeAsync(snapshotInterval: snapshotInterval);
        for (int i = 0; i < 50; i++)
        {
            await cluster.ProposeAsync($"{i}");
        }

        string[] before = await cluster.SettledAsync();
        Member leader = await cluster.LeaderAsync();
        Member left = cluster.Running.First(member => member != leader);
        Member[] lost = [.. cluster.Running.Where(member => member != left)];
        foreach (Member member in cluster.Running)
        {
            await member.StopAsync();
        }

        RaftRecovery.Extent seen = await RaftRecovery.LookAsync(left.Directory);
        Assert.Equal(3, seen.Voters.Count);
        RaftRecovery.Extent kept = await RaftRecovery.RecoverAsync(left.Directory, left.EndPoint);
        Assert.Equal((seen.LastIndex, seen.LastTerm), (kept.LastIndex, kept.LastTerm));

        // Once more does no harm.
        kept = await RaftRecovery.RecoverAsync(left.Directory, left.EndPoint);
        Assert.Equal(kept.LastIndex, kept.CommittedIndex);
        await cluster.StartAsync(left);
        await cluster.ProposeAsync("alone");
        Assert.Equal([.. before, "alone"], left.Machine.Commands);
        Assert.Equal([left.EndPoint], left.Log.Voters);

        foreach (Member member in lost)
        {
            member.Wipe();
            await cluster.StartAsync(member);
        }

        await cluster.ChangeAsync(_ => left.Log.GrowToThreeAsync(lost[0].EndPoint, lost[1].EndPoint));
        await cluster.ProposeAsync("three");
        string[] after = await cluster.SettledAsync();
        Assert.Equal([.. before, "alone", "three"], after);
    }

    [Fact]
    public async Task ThereMustBeAVoter()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member member = cluster.Members[0];
        string nowhere = member.Directory + "-not";
        await ExpectAsync(() => RaftRecovery.RecoverAsync(nowhere, member.EndPoint), "is not there");
        Directory.CreateDirectory(nowhere);
        await ExpectAsync(() => RaftRecovery.RecoverAsync(nowhere, member.EndPoint), "not the directory of");
        await ExpectAsync(() => RaftRecovery.RecoverAsync(member.Directory, member.EndPoint), "in use");
    }

    private static async Task ExpectAsync(Func<Task> recover, string what)
    {
        RaftException refused = await Assert.ThrowsAsync<RaftException>(recover);
        Assert.Equal(RaftError.Directory, refused.Error);
        Assert.Contains(what, refused.Message, StringComparison.Ordinal);
    }
}
