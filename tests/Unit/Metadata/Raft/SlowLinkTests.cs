using Ublk.Testing;
using Xunit;
using Member = Ublk.Tests.Unit.Metadata.Raft.RaftTestCluster.Member;

namespace Ublk.Tests.Unit.Metadata.Raft;

/// <summary>A voter catches up however long that takes, and nobody waits for it.</summary>
[Trait("Kind", "Integration")]
public sealed class SlowLinkTests
{
    // 1 Mbit/s, and commands that take it over three seconds.
    private const int BytesPerSecond = 125_000, Commands = 400, CommandBytes = 1000;

    [Theory]
    [InlineData(null)]
    [InlineData(Commands - 50)]
    public async Task AVoterBehindASlowLinkJoinsAndCatchesUp(int? snapshotInterval)
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync(null, snapshotInterval);
        await WriteAsync(cluster);
        Member slow = cluster.NewMember();
        using var line = new SlowLine(slow.EndPoint, TimeSpan.Zero) { BytesPerSecond = BytesPerSecond };
        await slow.StartAsync(cluster.Options(slow) with { Listen = line.Behind });
        Member fast = await cluster.StartAsync(cluster.NewMember());
        await cluster.ChangeAsync(leader => leader.Log.GrowToThreeAsync(fast.EndPoint, slow.EndPoint));
        _ = await cluster.SettledAsync();

        await slow.StopAsync();
        await WriteAsync(cluster);
        await slow.StartAsync(cluster.Options(slow) with { Listen = line.Behind });

        // Now nothing is committed without the slow one.
        Member leader = await cluster.LeaderAsync();
        await cluster.Running.First(member => member != leader && member != slow).StopAsync();
        await cluster.ProposeAsync("last").WaitAsync(Wait.Limit);
        string[] commands = await cluster.SettledAsync();
        Assert.Equal((2 * Commands) + 1, commands.Distinct(StringComparer.Ordinal).Count());
    }

    [Fact]
    public async Task AJoiningVoterHoldsUpNoCommand()
    {
        await using RaftTestCluster cluster = await RaftTestCluster.OneAsync();
        Member first = cluster.Members[0], slow = cluster.NewMember();
        var opened = new TaskCompletionSource();
        using var line = new SlowLine(slow.EndPoint, TimeSpan.Zero) { Opened = opened.Task };
        await slow.StartAsync(cluster.Options(slow) with { Listen = line.Behind });
        Member fast = await cluster.StartAsync(cluster.NewMember());
        Task growing = first.Log.GrowToThreeAsync(fast.EndPoint, slow.EndPoint);
        await line.Used.Task.WaitAsync(Wait.Limit);
        await cluster.ProposeAsync("meanwhile");
        Assert.Equal([first.EndPoint], first.Log.Voters);

        // On a busy host the leader may have given up by now.
        opened.SetResult();
        await growing.ConfigureAwait(
            ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);
        await first.Log.GrowToThreeAsync(fast.EndPoint, slow.EndPoint);
        Assert.Equal(["meanwhile"], await cluster.SettledAsync());
    }

    private static Task WriteAsync(RaftTestCluster cluster) => Parallel.ForAsync(
        0, Commands, new ParallelOptions { MaxDegreeOfParallelism = 20 },
        async (_, _) => await cluster.ProposeAsync($"{Guid.NewGuid()}".PadRight(CommandBytes)));
}
