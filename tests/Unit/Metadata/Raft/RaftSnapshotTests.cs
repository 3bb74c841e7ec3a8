using Ublk.ControlPlane.Raft;
using Ublk.Testing;
using Xunit;
using Member = Ublk.Tests.Unit.Metadata.Raft.RaftTestCluster.Member;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>Old entries make way for snapshots, from which restarted and late voters go on.</summary>
[Trait("Kind", "Integration")]
public sealed class RaftSnapshotTests
{
    private const int Interval = 50;

    [Fact]
    public async Task AVoterThatIsFarBehindGetsASnapshot()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync(snapshotInterval: Interval);
        await cluster.ProposeAsync("first");
        _ = await cluster.SettledAsync();
        Member leader = await cluster.LeaderAsync();
        Member late = cluster.Running.First(member => member != leader);
        await late.StopAsync();
        await WriteAsync(cluster, 4 * Interval);
        await cluster.StartAsync(late);
        string[] commands = await cluster.SettledAsync();
        Assert.True(late.Machine.Loads > 0, "it was told every entry");
        Assert.Equal((4 * Interval) + 1, commands.Distinct(StringComparer.Ordinal).Count());

        // A new voter, whose log begins with a snapshot, restarts from it like the others.
        Member lost = cluster.Running.First(member => member != leader && member != late);
        await lost.StopAsync();
        Member fresh = await cluster.StartAsync(cluster.NewMember());
        await cluster.ChangeAsync(at => at.Log.ReplaceVoterAsync(lost.EndPoint, fresh.EndPoint));
        await cluster.ProposeAsync("last");
        commands = await cluster.SettledAsync();
        foreach (Member member in cluster.Running)
        {
            await member.StopAsync();
        }

        await Task.WhenAll(((Member[])[leader, late, fresh]).Select(member => cluster.StartAsync(member)));
        await cluster.ProposeAsync("very last");
        string[] after = await cluster.SettledAsync();
        Assert.Equal([.. commands, "very last"], after);
        Assert.All(cluster.Running, member => Assert.True(member.Machine.Loads > 0));
    }

    [Fact]
    public async Task AVoterThatAnswersASnapshotTooLateGetsTheEntriesAfterIt()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync(snapshotInterval: Interval);
        Member leader = await cluster.LeaderAsync();
        Member late = cluster.Running.First(member => member != leader);
        await late.StopAsync();
        await WriteAsync(cluster, Interval + 10);
        RaftLogOptions options = cluster.Options(late);
        await late.StartAsync(options, loadTime: options.RequestTimeout * 1.5);
        Assert.Equal(Interval + 10, (await cluster.SettledAsync()).Distinct(StringComparer.Ordinal).Count());
        Assert.True(late.Machine.Loads > 0, "it was told every entry");
    }

    // A compaction up to the last entry of a page deletes that page, which tells a start where the log ends.
    [Fact]
    public async Task AVoterRestartsAtEveryEntryAroundASnapshotAtTheEndOfAPage()
    {
        const int LastOfPage = 63, Restarts = 16;
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync(snapshotInterval: LastOfPage);
        Member member = cluster.Members[0];
        await WriteAsync(cluster, Interval);
        for (int i = 0; i < Restarts; i++)
        {
            await cluster.ProposeAsync($"{i}");
            await member.StopAsync();
            await cluster.StartAsync(member).WaitAsync(Wait.Limit);
        }

        await cluster.ProposeAsync("last");
        Assert.Equal(1, member.Machine.Loads);
        Assert.Equal(
            Interval + Restarts + 1, member.Machine.Commands.Distinct(StringComparer.Ordinal).Count());
    }

    // The weakest place of the library: snapshots while much is written.
    [Fact]
    public async Task ManySnapshotsUnderLoadDoNoHarm()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.ThreeAsync(snapshotInterval: Interval);
        for (int round = 0; round < 2; round++)
        {
            Member leader = await cluster.LeaderAsync();
            Member late = cluster.Running.First(member => member != leader);
            await late.StopAsync();
            await WriteAsync(cluster, 2 * Interval);
            Task writing = WriteAsync(cluster, 2 * Interval);
            await cluster.StartAsync(late);
            await writing;
            _ = await cluster.SettledAsync();
            Assert.All(cluster.Running, member => Assert.False(member.Log.Faulted.IsCompleted));
        }
    }

    [Fact]
    public void ARequestMustTimeOutBeforeAnElection()
    {
        var options = new RaftLogOptions { Directory = "nowhere", Self = RaftTestCluster.FreeEndPoint() };
        _ = RaftLogOptions.Checked(options);
        options = options with { RequestTimeout = TimeSpan.FromMilliseconds(1500) };
        Assert.Throws<ArgumentException>(() => RaftLogOptions.Checked(options));
    }

    private static async Task WriteAsync(RaftTestCluster cluster, int count)
    {
        const int Writers = 10;
        string batch = Guid.NewGuid().ToString("N");
        await Task.WhenAll(Enumerable.Range(0, Writers).Select(async writer =>
        {
            for (int i = 0; i < count / Writers; i++)
            {
                await cluster.ProposeAsync($"{batch}-{writer}-{i}");
            }
        }));
    }
}
