using System.Globalization;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Monitoring.Metrics;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;
using Series = System.Collections.Generic.Dictionary<string, double>;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>What real daemons say at /metrics.</summary>
public sealed class MetricsTests : IDisposable
{
    private const string Scrubbed = "qublk_scrub_last_success_timestamp_seconds{volume=db}";
    private const string BackedUp = "qublk_backup_last_success_timestamp_seconds{volume=db}";
    private const string Drilled = "qublk_drill_last_success_timestamp_seconds{scenario=metadata-restore}";

    private readonly HttpClient _web = new(new SocketsHttpHandler { UseProxy = false });

    public void Dispose() => _web.Dispose();

    [Fact]
    public async Task MetricsFollowAVolumeFromCreationToDeletion()
    {
        TestPrometheus.SkipUnlessInstalled();
        await using TestCluster cluster = await TestCluster.StartAsync(set: node =>
            (node.Settings["web"], node.Settings["remote"], node.Settings["drills"]) =
                ($"{node.Address}:7453", $"{node.Address}:7454", "volume"));
        await cluster.GuardAsync(async () =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.ServeAsync("db", "--label", "tier=gold", "--limit-iops", "100000");
            await alpha.DoAsync("volume", "set", "db", "--replicas", "3");
            await RequestsAreCountedAsync(alpha);
            double before = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
            await UntilAsync(alpha, series => series[Scrubbed] == 0 && !series.ContainsKey(Drilled));
            await alpha.DoAsync("volume", "scrub", "db");
            await alpha.DoAsync("drill", "run", "metadata-restore");
            Series first = await UntilAsync(alpha, series => series[Scrubbed] > 0 && series[Drilled] > 0);
            Assert.InRange(first[Scrubbed], before, first[Drilled]);
            Assert.InRange(first[Drilled], before, DateTimeOffset.UtcNow.ToUnixTimeSeconds() + 1);
            await ABackupAndASnapshotAreCountedAsync(cluster);
            await AScheduleHasTheTimeOfItsBackupAsync(cluster);
            await AStandbyHasAnAgeAsync(cluster);
            await PromtoolAcceptsEveryMetricAsync(cluster);
            await alpha.DoAsync("standby", "delete", "copy", "--yes");
            await TheLeaderFreezesWithTheVolumeAsync(cluster);

            // The times outlast the move, a restart, and the node that ran the scrub and the drill.
            await cluster.Beta.KillAsync();
            await cluster.Beta.StartAsync();
            await UntilAsync(cluster.Beta, series =>
                series[Scrubbed] == first[Scrubbed] && series[Drilled] == first[Drilled]);

            await TestCluster.UntilInSyncAsync(alpha, "db");
            await alpha.DoAsync("volume", "detach", "db");
            await alpha.DoAsync("volume", "delete", "db", "--yes");
            await Task.WhenAll(cluster.Nodes.Select(node => UntilAsync(node, series =>
                !series.Keys.Any(name => name.Contains("volume=", StringComparison.Ordinal)))));
            await alpha.CreateAsync("db");
            await Task.WhenAll(cluster.Nodes.Select(node => UntilAsync(node, all => all[Scrubbed] == 0)));
        });
    }

    private async Task RequestsAreCountedAsync(TestNode host)
    {
        using NbdClient client = await NbdClient.ConnectAsync(host.SocketOf("db"), "db", default);
        for (int i = 0; i < 7; i++)
        {
            Assert.Equal(0u, await client.WriteAsync(i << 20, new byte[8192], isFua: false));
        }

        Assert.Equal(0u, await client.FlushAsync());
        Assert.Equal(0u, await client.ReadAsync(0, new byte[4096]));
        Series series = await UntilAsync(host, all => all["qublk_requests_total{volume=db,kind=read}"] > 0);
        Assert.Equal(7, series["qublk_requests_total{volume=db,kind=write}"]);
        Assert.Equal(7 * 8192, series["qublk_request_bytes_total{volume=db,kind=write}"]);
        Assert.Equal(7, series["qublk_request_duration_seconds_bucket{volume=db,kind=write,le=+Inf}"]);
        Assert.Equal(1, series["qublk_requests_total{volume=db,kind=flush}"]);
        Assert.Equal(4096, series["qublk_request_bytes_total{volume=db,kind=read}"]);
        await UntilAsync(host, all => all["qublk_disk_sync_duration_seconds_count{node=alpha}"] > 0 &&
            all["qublk_loop_busy_seconds_total{node=alpha,loop=0}"] > 0 &&
            all["qublk_disk_promised_bytes{node=alpha}"] is > 50 << 20 and < 64 << 20);
    }

    private async Task ABackupAndASnapshotAreCountedAsync(TestCluster cluster)
    {
        await cluster.Alpha.DoAsync("snapshot", "schedule", "set", "db", "--yearly", "1");
        using var client = new AdminClient(Path.Combine(cluster.Alpha.Run, "admin.sock"));
        await client.CallAsync(
            SnapshotApi.RecordBackup.For("db"),
            new() { Repository = "/repo", At = DateTimeOffset.FromUnixTimeSeconds(1000) }, default);
        await Wait.UntilAsync(
            async () => (await Task.WhenAll(cluster.Nodes.Select(node => ScrapeAsync(node)))).Any(text =>
                Parse(text).GetValueOrDefault(BackedUp) == 1000 &&
                Parse(text).GetValueOrDefault("qublk_scheduled_snapshot_timestamp_seconds{volume=db}") > 0 &&
                Parse(text).GetValueOrDefault("qublk_volume_snapshots{volume=db}") == 1),
            () => "no node has the time of the backup, and the snapshot");
    }

    private async Task AScheduleHasTheTimeOfItsBackupAsync(TestCluster cluster)
    {
        const string Nightly = "qublk_scheduled_backup_timestamp_seconds{volume=db,schedule=nightly}";
        string repository = $"{cluster.Alpha.Run}/repository";
        double before = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        await cluster.Alpha.DoAsync("backup", "init", repository);
        await cluster.Alpha.DoAsync(
            "backup", "schedule", "set", repository, "--name", "nightly", "-l", "tier=gold");
        Series series = await UntilAnyAsync([.. cluster.Nodes], all => all.GetValueOrDefault(Nightly) > 0);
        Assert.InRange(series[Nightly], before, DateTimeOffset.UtcNow.ToUnixTimeSeconds() + 1);
    }

    private async Task AStandbyHasAnAgeAsync(TestCluster cluster)
    {
        string access = await TwoSites.AccessAsync(cluster.Alpha, "self", "db");
        await cluster.Alpha.DoAsync("standby", "create", "copy", "--source", "db", "--from", access);
        await Wait.UntilAsync(
            async () => (await cluster.Alpha.NamesAsync()).Any(name => name[0] == 'c') &&
                (await Task.WhenAll(cluster.Nodes.Select(node => ScrapeAsync(node))))
                    .Any(text => Parse(text).ContainsKey("qublk_standby_age_seconds{volume=copy}")),
            () => "the standby has no point, or no node has its age");
    }

    private async Task PromtoolAcceptsEveryMetricAsync(TestCluster cluster)
    {
        string all = "";
        foreach (TestNode node in cluster.Nodes)
        {
            string text = await ScrapeAsync(node), file = $"{node.Log}.metrics";
            all += text;
            await File.WriteAllTextAsync(file, text);
            (await Qublk.ProgramAsync(
                new Dictionary<string, string>(StringComparer.Ordinal),
                "sh", "-c", "promtool check metrics <\"$0\"", file)).Done();

            // Only the leader speaks for the cluster.
            Series series = Parse(text);
            Assert.Equal(
                series[$"qublk_metadata_is_leader{{node={node.Name}}}"] == 1 ||
                series[$"qublk_metadata_has_leader{{node={node.Name}}}"] == 0,
                series.ContainsKey("qublk_volume_spare_replicas{volume=db}"));
        }

        // Only a cluster with a witness, an NVMe host, an expiring access, a service or XFS has these.
        Assert.All(
            MetricCatalog.All.Except(
            [
                MetricCatalog.ExcludedReplicas, MetricCatalog.Witness, MetricCatalog.NvmePath,
                MetricCatalog.AccessExpiry, MetricCatalog.ServiceState, MetricCatalog.ImageExtents,
            ]),
            metric => Assert.Contains($"# TYPE {metric.Name} ", all));
    }

    // A frozen daemon accepts connections and never answers, so a scrape that waited for it would not end.
    private async Task TheLeaderFreezesWithTheVolumeAsync(TestCluster cluster)
    {
        const string Failovers = "qublk_failover_duration_seconds";
        await cluster.Alpha.DoAsync("volume", "set", "db", "--failover", "auto");
        long began = System.Diagnostics.Stopwatch.GetTimestamp();
        cluster.Alpha.Freeze();
        TestNode[] others = [cluster.Beta, cluster.Gamma];
        await UntilAnyAsync(others, series =>
            series["qublk_node_reachable{node=alpha}"] == 0 &&
            series["qublk_volume_spare_replicas{volume=db}"] == 0 &&
            series["qublk_volume_finding{volume=db,code=quorum-just-met,severity=warning}"] == 1 &&
            series["qublk_replica_stage{volume=db,replica=1,node=alpha,stage=closed}"] == 1);
        Series timed = await UntilAnyAsync(others, series => series[$"{Failovers}_count"] == 1);

        // A host must be silent for 1.8 s. Its last heartbeat came somewhat before it froze.
        double seconds = System.Diagnostics.Stopwatch.GetElapsedTime(began).TotalSeconds;
        Assert.InRange(timed[$"{Failovers}_sum"], 1.8, seconds + 5);
        TestContext.Current.TestOutputHelper?.WriteLine($"failover: {timed[$"{Failovers}_sum"]} s");
        cluster.Alpha.Thaw();
    }

    private static Series Parse(string text) => text.Split('\n', StringSplitOptions.RemoveEmptyEntries)
        .Where(line => line[0] != '#').Select(line => line.Replace("\"", "", StringComparison.Ordinal))
        .ToDictionary(
            line => line[..line.LastIndexOf(' ')],
            line => double.Parse(line.AsSpan(line.LastIndexOf(' ')), CultureInfo.InvariantCulture),
            StringComparer.Ordinal);

    private Task<string> ScrapeAsync(TestNode node) =>
        _web.GetStringAsync($"http://{node.Settings["web"]}/metrics");

    private Task<Series> UntilAsync(TestNode node, Func<Series, bool> isSo) => UntilAnyAsync([node], isSo);

    // A series that the condition names may be missing so far.
    private async Task<Series> UntilAnyAsync(TestNode[] nodes, Func<Series, bool> isSo)
    {
        (int turn, string text) = (0, "");
        await Wait.UntilAsync(
            async () =>
            {
                try
                {
                    return isSo(Parse(text = await ScrapeAsync(nodes[turn++ % nodes.Length])));
                }
                catch (KeyNotFoundException)
                {
                    return false;
                }
            },
            () => $"the metrics are not as expected:\n{text}");
        return Parse(text);
    }
}
