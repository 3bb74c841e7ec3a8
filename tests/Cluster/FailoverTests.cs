using System.Diagnostics;
using System.Globalization;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster;

/// <summary>Volumes fail over without an operator, and only if necessary.</summary>
public sealed class FailoverTests
{
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task AVolumeGoesOnElsewhereWhenItsHostDies(bool leads)
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = await HostAsync(cluster, leads);
            await using BlockLoad load = await BeginAsync(host, "db");
            await Task.WhenAll(cluster.Nodes.Select(node => node.DoAsync("log", "level", "warning")));
            (TestNode next, TimeSpan time) = await FailOverAsync(cluster, host, load, host.KillAsync);
            await load.GoOnAsync(300);
            await Wait.UntilAsync(
                () => Task.FromResult(cluster.Nodes.Any(
                    node => node.ReadLog().Contains("failover: ", StringComparison.Ordinal))),
                () => "the level 'warning' hides the failover");
            TestContext.Current.TestOutputHelper?.WriteLine($"served again after {time.TotalSeconds:F2} s");
            string explained = (await next.DoAsync("volume", "explain", "db")).Output;
            Assert.Contains($"by itself: node {host.Name} was silent", explained);

            // The returning node does not take the volume back.
            await host.StartAsync();
            await TestCluster.UntilServedAsync(host, "db", next);
            await TestCluster.UntilInSyncAsync(next, "db");
            await load.FinishAsync();
            await TestCluster.UntilServedAsync(host, "db", next);
            await cluster.DetachAndCompareAsync(next, "db");
        });
    }

    [Fact]
    public async Task AVolumeWithTheNameOfADeletedOneFailsOverToo()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            // Both survivors have served the deleted volume, in higher epochs than the new one reaches.
            await cluster.Alpha.DoAsync("volume", "create", "db", "--size", "16M");
            foreach (TestNode node in (TestNode[])[cluster.Gamma, cluster.Alpha, cluster.Beta])
            {
                await node.DoAsync("volume", "attach", "db", "--nbd");
                await node.DoAsync("volume", "detach", "db");
            }

            await cluster.Alpha.DoAsync("volume", "delete", "db", "--yes");
            await using BlockLoad load = await BeginAsync(cluster.Gamma, "db");
            _ = await FailOverAsync(cluster, cluster.Gamma, load, cluster.Gamma.KillAsync);
            await load.FinishAsync();
        });
    }

    [Fact]
    public async Task ADaemonThatIsStartedAnewKeepsItsVolume()
    {
        // On a busy host, or with JIT compilation, a restart exceeds the default silence timeout.
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Settings["silence"] = "15s");
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster.Alpha, "db");
            for (int round = 0; round < 6; round++)
            {
                await (round % 2 == 0 ? cluster.Alpha.KillAsync() : cluster.Alpha.TerminateAsync());
                cluster.Alpha.Launch();
                await load.GoOnAsync(300);
            }

            await cluster.Alpha.ReadyAsync();
            await TestCluster.UntilServedAsync(cluster.Beta, "db", cluster.Alpha);
            Assert.All(cluster.Nodes, node => Assert.DoesNotContain("takes over", node.ReadLog()));
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(cluster.Alpha, "db");
        });
    }

    [Fact]
    public async Task AHostThatStandsStillLosesItsVolumeAndFindsThatOut()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster.Alpha, "db");
            using NbdClient old = await NbdClient.ConnectAsync(cluster.Alpha.SocketOf("db"), "db", default);
            (TestNode next, _) = await FailOverAsync(cluster, cluster.Alpha, load, () =>
            {
                cluster.Alpha.Freeze();
                return Task.CompletedTask;
            });
            Task<uint> write = old.WriteAsync(32 << 20, new BlockRecord(1).Fill(77), isFua: false);
            await load.GoOnAsync(300);
            await Task.Delay(TimeSpan.FromSeconds(Thoroughness.Of(0, 60)));
            cluster.Alpha.Thaw();
            await NbdRequests.FailsAsync(write);
            await TestCluster.UntilServedAsync(cluster.Alpha, "db", next);
            await TestCluster.UntilInSyncAsync(next, "db");
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(next, "db");
        });
    }

    // Each failover waits longer than the previous one, and nothing is lost.
    [Fact]
    public async Task RepeatedFailoversBackOffAndLoseNoData()
    {
        await using TestCluster cluster = await TestCluster.StartAsync();
        await cluster.GuardAsync(async () =>
        {
            TestNode host = cluster.Alpha;
            await using BlockLoad load = await BeginAsync(host, "db");
            long start = Stopwatch.GetTimestamp();
            for (int round = 0; round < 3; round++)
            {
                (TestNode next, _) = await FailOverAsync(cluster, host, load, host.KillAsync);
                await host.StartAsync();
                await TestCluster.UntilInSyncAsync(next, "db");
                host = next;
            }

            // 15 s after the first time, and 30 s after the second.
            Assert.InRange(Stopwatch.GetElapsedTime(start), TimeSpan.FromSeconds(45), TimeSpan.MaxValue);
            await load.FinishAsync();
            await cluster.DetachAndCompareAsync(host, "db");
        });
    }

    [Fact]
    public async Task AVolumeIsNotShownAsServedBeforeItsExportHasStarted()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(nodes: 2);
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            string hook = alpha.Settings["hook"] = ShellScript.Write(
                $"{alpha.Log}.hook",
                "[ $1 = stop ] || touch $0.hold\nwhile [ $1 = stop -a -e $0.hold ]; do sleep 0.1; done");
            await alpha.TerminateAsync();
            await alpha.StartAsync();
            await alpha.CreateAsync("db");
            await alpha.DoAsync("volume", "attach", "db", "--nbd");
            await Wait.UntilAsync(() => File.Exists($"{hook}.hold"), "the hook has not run");

            // Without this record the volume's users count as outdated, so the hook must stop them first.
            await alpha.KillAsync();
            File.Delete(Path.Combine(alpha.Run, "volumes", "db.server"));
            alpha.Launch();
            await alpha.UntilLoggedAsync("volume db: outdated:");
            await alpha.ReadyAsync();
            _ = await alpha.FindingAsync("db", "reconciling");
            await cluster.Beta.KillAsync();
            await alpha.UntilLoggedAsync("quorum-lost");
            File.Delete($"{hook}.hold");
            await cluster.Beta.StartAsync();
            await TestCluster.UntilServedAsync(alpha, "db", alpha);
        });
    }

    [Fact]
    public async Task StartAndStopHooksFollowTheVolume()
    {
        string said = Path.Combine(Path.GetTempPath(), $"qublk-hook-{Environment.ProcessId}");
        _ = ShellScript.Write(said, "echo \"$1 $2 $QUBLK_NBD\" >>\"$QUBLK_RUN_DIR/said\"");
        await using TestCluster cluster = await TestCluster.StartAsync(
            set: node => node.Settings["hook"] = said);
        await cluster.GuardAsync(async () =>
        {
            await using BlockLoad load = await BeginAsync(cluster.Alpha, "db");
            await SaidAsync(cluster.Alpha, "start db nbd+unix:");
            (TestNode next, _) = await FailOverAsync(cluster, cluster.Alpha, load, cluster.Alpha.KillAsync);
            await SaidAsync(next, "start db nbd+unix:");
            await cluster.Alpha.StartAsync();
            await SaidAsync(cluster.Alpha, "stop db");
            await load.FinishAsync();
            await next.DoAsync("volume", "detach", "db");
            await SaidAsync(next, "stop db");
        });
        File.Delete(said);

        static Task SaidAsync(TestNode node, string words) => Wait.UntilAsync(
            async () => File.Exists(Path.Combine(node.Run, "said")) && (await File.ReadAllTextAsync(
                Path.Combine(node.Run, "said"))).Contains(words, StringComparison.Ordinal),
            () => $"{node.Name} was not told '{words}'");
    }

    // A measurement for 'eng/bench failover', repeated QUBLK_ROUNDS times. QUBLK_CABLE=1 cuts the host's link
    // instead of killing its daemon.
    [Fact(Explicit = true)]
    [Trait("Kind", "Measurement")]
    public async Task MeasuresFailoverTime()
    {
        int rounds = int.Parse(
            Environment.GetEnvironmentVariable("QUBLK_ROUNDS") ?? "20", CultureInfo.InvariantCulture);
        bool isCable = Environment.GetEnvironmentVariable("QUBLK_CABLE") is "1";
        await using TestCluster cluster = await TestCluster.StartAsync(isApart: isCable);
        await cluster.GuardAsync(async () =>
        {
            var times = new List<(double Seconds, bool Leads)>();
            for (int round = 0; round < rounds; round++)
            {
                bool leads = round % 2 == 0;
                TestNode host = await HostAsync(cluster, leads);
                int cable = cluster.Nodes.ToList().IndexOf(host);
                await using BlockLoad load = await BeginAsync(host, $"v{round}");
                await Task.Delay(Random.Shared.Next(500, 3000));
                (TestNode next, TimeSpan time) = await FailOverAsync(cluster, host, load, isCable ? () =>
                {
                    cluster.Network.Plug(cable, isIn: false);
                    return Task.CompletedTask;
                } : host.KillAsync, $"v{round}");
                times.Add((time.TotalSeconds, leads));
                await (isCable ? Task.Run(() => cluster.Network.Plug(cable, isIn: true)) : host.StartAsync());
                await load.FinishAsync();
                await TestCluster.UntilInSyncAsync(next, $"v{round}");
                await next.DoAsync("volume", "detach", $"v{round}", "--force", "--yes");
            }

            foreach (bool leads in (bool[])[false, true])
            {
                IEnumerable<string> some = times.Where(one => one.Leads == leads)
                    .Select(one => one.Seconds).Order().Select(seconds => $"{seconds:F2}");
                TestContext.Current.TestOutputHelper?.WriteLine(
                    $"{(leads ? "with" : "without")} the leader: {string.Join(' ', some)}");
            }
        });
    }

    private static async Task<BlockLoad> BeginAsync(TestNode host, string volume)
    {
        await host.DoAsync("volume", "create", volume, "--size", "64M", "--failover", "auto");
        await host.DoAsync("volume", "attach", volume, "--nbd");
        return await BlockLoad.StartAsync(host.SocketOf(volume), volume);
    }

    // The node that leads the metadata, or one that does not.
    private static async Task<TestNode> HostAsync(TestCluster cluster, bool leads)
    {
        string? leader = null;
        await TestCluster.UntilAsync(cluster.Alpha, status => (leader = status.Member("leader")?.GetString())
            is not null && status.GetProperty("nodes").EnumerateArray()
            .All(node => node.GetProperty("isReachable").GetBoolean()), "has a leader");
        return cluster.Nodes.First(node => node.Name == leader == leads);
    }

    // Until a write was answered on another node.
    private static async Task<(TestNode Next, TimeSpan Time)> FailOverAsync(
        TestCluster cluster, TestNode host, BlockLoad load, Func<Task> end, string volume = "db")
    {
        long start = Stopwatch.GetTimestamp();
        await end();
        while (Stopwatch.GetElapsedTime(start) < Wait.Limit)
        {
            foreach (TestNode node in cluster.Nodes.Where(one => one != host))
            {
                string socket = node.SocketOf(volume);
                if (!File.Exists(socket))
                {
                    continue;
                }

                try
                {
                    using NbdClient client = await NbdClient.ConnectAsync(socket, volume, default);
                    if (await client.WriteAsync(48 << 20, new BlockRecord(1).Fill(5), isFua: false) == 0)
                    {
                        TimeSpan time = Stopwatch.GetElapsedTime(start);
                        load.Redirect(socket);
                        return (node, time);
                    }
                }
                catch (IOException)
                {
                    // The socket is left from an earlier daemon, or the daemon is not listening yet.
                }
            }

            await Task.Delay(10);
        }

        throw new TimeoutException($"volume {volume} is served by nobody else than {host.Name} was");
    }
}
