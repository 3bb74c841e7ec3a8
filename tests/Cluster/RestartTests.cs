using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>
/// Daemons that die and come back, without an operator. If QUBLK_MEASURE is set, nothing else runs on the
/// host, and a volume under scattered writes may stall for at most a second: 'eng/bench restart'.
/// </summary>
public sealed class RestartTests
{
    private const int LongestStallMs = 1000;
    private const int LongestOrderlyStallMs = 500;

    private static readonly bool s_hasChecksums = IsSet("QUBLK_CHECKSUMS");
    private static readonly bool s_isOrderly = IsSet("QUBLK_ORDERLY");

    [Fact]
    public async Task TheNodeThatHasTheVolumeDiesAgainAndAgain()
    {
        int rounds = int.TryParse(Environment.GetEnvironmentVariable("QUBLK_ROUNDS"), out int more)
            ? more : 10;
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            string[] options = s_hasChecksums ? ["--checksums"] : [];
            await cluster.Alpha.DoAsync(
                ["volume", "create", "db", "--size", Thoroughness.IsMeasured ? "8G" : "64M", .. options]);
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            var stalls = new List<double>();
            for (int round = 0; round < rounds; round++)
            {
                if (Thoroughness.IsMeasured)
                {
                    await WriteLatency.HeatAsync(cluster.Alpha, "db", seconds: 3);
                }

                load.ForgetStalls();
                await (s_isOrderly ? cluster.Alpha.TerminateAsync() : cluster.Alpha.KillAsync());
                cluster.Alpha.Launch();
                await load.GoOnAsync(300);
                stalls.Add(load.LatestStall.TotalMilliseconds);
            }

            _ = await load.FinishAsync();
            TestContext.Current.TestOutputHelper?.WriteLine(
                $"ms, one after the other: {string.Join(' ', stalls.Select(stall => $"{stall:F0}"))}");
            stalls.Sort();
            string told = $"the volume stood still for {stalls[stalls.Count / 2]:F0} ms (median), " +
                $"{stalls[^1]:F0} ms (longest) in {rounds} restarts";
            TestContext.Current.TestOutputHelper?.WriteLine(told);
            int limitMs = s_isOrderly ? LongestOrderlyStallMs : LongestStallMs;
            Assert.True(
                !Thoroughness.IsMeasured || stalls[^1] < limitMs, $"{told}, and may for {limitMs} ms");
            await cluster.Alpha.ReadyAsync();
            await cluster.DetachAndCompareAsync(cluster.Alpha, "db");
        });
    }

    // The node's own record predates the takeover.
    [Fact]
    public async Task AVolumeThatWasTakenAwayMeanwhileIsNotServedAgain()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await cluster.Alpha.KillAsync();
            TestNode other = cluster.Nodes.First(node => node != cluster.Alpha);
            await other.DoAsync("volume", "detach", "db", "--force", "--yes");
            await cluster.Alpha.StartAsync();
            await Wait.UntilAsync(
                async () => (await File.ReadAllTextAsync(cluster.Alpha.Log)).Contains(
                    "fails every request", StringComparison.Ordinal),
                () => "alpha does not give the volume up");
            Assert.DoesNotContain(
                "volume db is served again", await File.ReadAllTextAsync(cluster.Alpha.Log),
                StringComparison.Ordinal);
        });
    }

    // No peer answers the daemon's writes: it exits cleanly and leaves them to the next daemon.
    [Fact]
    public async Task ADaemonEndsInOrderThoughItsPeersStandStill()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            TestNode[] others = [.. cluster.Nodes.Where(node => node != cluster.Alpha)];
            Array.ForEach(others, node => node.Freeze());
            await cluster.Alpha.TerminateAsync();
            Array.ForEach(others, node => node.Thaw());
            await cluster.Alpha.StartAsync();
            await load.GoOnAsync(300);
            _ = await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Alpha, "db");
        });
    }

    // The node dies before recording the attachment, and detaches as soon as it has the volume again.
    [Fact]
    public async Task ANodeDiesRightAfterItGotTheVolume()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 4);
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M");
            foreach (TestNode node in cluster.Nodes)
            {
                await node.DoAsync("volume", "attach", "db", "--nbd");
                await node.KillAsync();
                await node.StartAsync();
                await TestCluster.UntilServedAsync(node, "db", node);
                await node.DoAsync("volume", "detach", "db");
            }
        });
    }

    [Fact]
    public async Task AllDieAtOnce()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "64M");
            await cluster.Alpha.DoAsync("volume", "attach", "db", "--nbd");
            await using BlockLoad load = await BlockLoad.StartAsync(cluster.Alpha.SocketOf("db"), "db");
            for (int round = 0; round < 3; round++)
            {
                await Task.WhenAll(cluster.Nodes.Select(node => node.KillAsync()));
                foreach (TestNode node in cluster.Nodes)
                {
                    node.Launch();
                }

                await load.GoOnAsync(300);
            }

            await load.FinishAsync();
            await Task.WhenAll(cluster.Nodes.Select(node => node.ReadyAsync()));
            await cluster.DetachAndCompareAsync(cluster.Alpha, "db");
        });
    }

    private static bool IsSet(string variable) =>
        Environment.GetEnvironmentVariable(variable) is { Length: > 0 };
}
