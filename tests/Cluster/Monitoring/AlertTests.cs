using System.Text.Json;
using System.Text.RegularExpressions;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Testing;
using Ublk.Tests.Cluster.Services;
using Ublk.Tests.Cluster.Snapshots;
using Ublk.Tests.Cluster.Standbys;
using Xunit;

namespace Ublk.Tests.Cluster.Monitoring;

/// <summary>The shipped alerts and dashboard in a real Prometheus, which scrapes real daemons.</summary>
[Trait("Kind", "Long")]
public sealed class AlertTests
{
    private static readonly string[] s_voters = ["--node", "alpha", "--node", "beta", "--node", "gamma"];

    private readonly SortedSet<string> _fired = new(StringComparer.Ordinal);
    private TestCluster _cluster = null!;
    private TestPrometheus _prometheus = null!;

    private TestNode Alpha => _cluster.Alpha;

    private TestNode Gamma => _cluster.Gamma;

    [Fact]
    public async Task PromtoolAcceptsTheShippedFiles()
    {
        TestPrometheus.SkipUnlessInstalled();
        string PathOf(string file) => Path.Combine(TestPrometheus.Shipped, file);
        await RunAsync("promtool", "check", "config", "--syntax-only", PathOf("prometheus.yml"));
        await RunAsync("promtool", "check", "rules", "--lint-fatal", PathOf("qublk.rules.yml"));
        await RunAsync("promtool", "test", "rules", PathOf("qublk.rules.test.yml"));
    }

    // Delta is no voter, and has no replica.
    [Fact]
    public async Task EveryAlertFiresForItsFault()
    {
        TestPrometheus.SkipUnlessInstalled();
        Assert.SkipUnless(Signals.IsRoot, "disks in memory need root");
        await using TestCluster cluster = await TestCluster.StartAsync(4, diskMebibytes: 256, set: node =>
        {
            (node.Settings["web"], node.Settings["remote"], node.Settings["drills"]) =
                ($"{node.Address}:7453", $"{node.Address}:7454", "volume");
            HookTests.Install(node);
        });
        await using var prometheus = new TestPrometheus(cluster);
        (_cluster, _prometheus) = (cluster, prometheus);
        await cluster.GuardAsync(async () =>
        {
            await ServeAsync(Gamma, "db", [.. s_voters, "--failover", "auto"]);
            await ServeAsync(Gamma, "manual", s_voters);
            await ServeAsync(Alpha, "web", s_voters);
            await ServeAsync(Alpha, "pair", ["--node", "alpha", "--node", "gamma"]);
            await Alpha.DoAsync(["volume", "create", "idle", "--size", "16M", .. s_voters]);
            await prometheus.UntilAnyAsync("count(job:qublk_volume_finding:max{severity='ok'}) == 5");
            await prometheus.UntilNoneAsync("ALERTS");

            await TimePassesAsync();
            await AHookFailsAsync();
            await BackupsFailAsync();
            await AStandbyLagsAsync();
            await SnapshotsDoNotFitAsync();
            await DataRotsAsync();
            await CauseAsync(() => Task.Run(cluster.Disks[3].Fill), ("QublkDiskNearlyFull", "node='delta'"));
            cluster.Disks[3].MakeRoom();
            TestDisk added = await cluster.AddDiskAsync(cluster.Nodes[3], "more");
            await CauseAsync(added.UnmountAsync, ("QublkDiskFailed", "node='delta', disk='more'"));
            await cluster.Nodes[3].DoAsync("disk", "remove", "more");
            await ANodeDiesAsync();
            await ItReturnsDamagedAsync();
            await TheOthersDieAsync();
        });

        // That alert needs Kubernetes, so qublk.rules.test.yml tests it.
        Assert.Equal(
            Regex.Matches(TestPrometheus.Rules, @"alert: (\w+)").Select(alert => alert.Groups[1].Value)
                .Where(name => name != "QublkNodeBeingDeleted").Order(StringComparer.Ordinal),
            _fired, StringComparer.Ordinal);
    }

    private static async Task RunAsync(params string[] command) => _ = (await Qublk.ProgramAsync(
        new Dictionary<string, string>(StringComparer.Ordinal), command)).Done();

    private static async Task ServeAsync(TestNode host, string volume, string[] options)
    {
        await host.DoAsync(["volume", "create", volume, "--size", "16M", .. options]);
        await host.DoAsync("volume", "attach", volume, "--nbd");
        await TestCluster.UntilInSyncAsync(host, volume);
    }

    // Each alert must be quiet before the fault, and fire after it.
    private async Task CauseAsync(Func<Task> fault, params (string Name, string Labels)[] alerts)
    {
        foreach ((string name, string labels) in alerts)
        {
            await _prometheus.UntilNoneAsync($"ALERTS{{alertname='{name}', {labels}}}");
        }

        await fault();
        foreach ((string name, string labels) in alerts)
        {
            await FiresAsync(name, labels);
        }
    }

    private async Task FiresAsync(string name, string labels)
    {
        await _prometheus.UntilAnyAsync(
            $"ALERTS{{alertname='{name}', alertstate='firing', instance='', code!='', " +
            $"severity=~'warning|critical', {labels}}}");
        _fired.Add(name);
    }

    private async Task TimePassesAsync()
    {
        await CauseAsync(
            () => Alpha.DoAsync("drill", "run", "metadata-restore"), ("QublkDrillOverdue", "job='qublk'"));
        await Wait.UntilAsync(
            async () => (await Alpha.AskAsync("volume", "scrub", "web")).Code == 0, () => "no clean scrub");
        await FiresAsync("QublkScrubOverdue", "volume='web'");
        await _prometheus.UntilNoneAsync("ALERTS{volume='idle'}");
    }

    private async Task AHookFailsAsync()
    {
        string failing = HookTests.Touch(Alpha, "fail-start");
        await CauseAsync(
            () => ServeAsync(Alpha, "app", s_voters), ("QublkServiceDown", "code='hook-failed'"));
        File.Delete(failing);
        await Alpha.DoAsync("volume", "detach", "app");
        await Alpha.DoAsync("volume", "delete", "app", "--yes");
    }

    // The last good backup is two days old, and its repository is gone.
    private async Task BackupsFailAsync()
    {
        using var client = new AdminClient(Path.Combine(Alpha.Run, "admin.sock"));
        string gone = Path.Combine(Alpha.Run, "gone");
        await client.CallAsync(
            SnapshotApi.RecordBackup.For("web"),
            new BackupOutcome { Repository = gone, At = DateTimeOffset.UtcNow.AddDays(-2) }, default);
        await CauseAsync(
            () => client.CallAsync(
                SnapshotApi.ScheduleBackups.For("web"), new() { Repository = gone, At = "02:00" }, default),
            ("QublkBackupOverdue", "volume='web'"),
            ("QublkBackupFailed", "volume='web', code='backup-failed'"));
        await Wait.UntilAsync(
            () => Task.FromResult(_cluster.Nodes.Any(node => node.ReadLog().Contains("web: backup-overdue"))),
            () => "no event tells of it");
        await client.CallAsync(SnapshotApi.UnscheduleBackups.For("web"), default);
        await _prometheus.UntilNoneAsync("ALERTS{alertname=~'QublkBackup.*'}");
    }

    // It follows a volume of its own cluster, and its first copy would take minutes.
    private async Task AStandbyLagsAsync()
    {
        _ = await Alpha.FillAsync("web", 16, seed: 1);
        string access = await TwoSites.AccessAsync(Alpha, "self", "web");
        await CauseAsync(
            () => Alpha.DoAsync(
                "standby", "create", "copy", "--source", "web", "--from", access, "--limit-bandwidth", "64K"),
            ("QublkStandbyBehind", "volume='copy'"));
        await Alpha.DoAsync("standby", "delete", "copy", "--yes");
        await _prometheus.UntilNoneAsync("ALERTS{volume='copy'}");
        await CauseAsync(
            () => Alpha.DoAsync(
                "access", "create", "brief", "--role", "standby", "--volumes", "web", "--expires", "1s"),
            ("QublkAccessExpires", "access='brief'"));
        await Alpha.DoAsync("access", "revoke", "brief");
    }

    // The volume is full of data by now, and its disks have no reflinks.
    private async Task SnapshotsDoNotFitAsync()
    {
        await CauseAsync(
            () => Alpha.DoAsync("snapshot", "schedule", "set", "web", "--daily", "30"),
            ("QublkSnapshotsMissing", "volume='web', code='snapshots-too-few'"));
        await Alpha.DoAsync("snapshot", "schedule", "clear", "web");
    }

    private async Task DataRotsAsync()
    {
        await ServeAsync(Alpha, "rot", ["--node", "alpha", "--node", "beta"]);
        await CauseAsync(
            async () =>
            {
                await RunAsync(
                    "dd", "if=/dev/urandom", $"of={await ImageAsync("rot", Alpha)}", "bs=4096", "count=1",
                    "conv=notrunc");
                await Alpha.AskAsync("volume", "scrub", "rot");
            },
            ("QublkDataDamaged", "volume='rot', code='scrub-not-repaired'"));
        await _prometheus.UntilAnyAsync("max(qublk_scrub_last_success_timestamp_seconds{volume='rot'}) == 0");

        // Neither a series nor an alert is left of a deleted volume.
        await Alpha.DoAsync("volume", "detach", "rot");
        await Alpha.DoAsync("volume", "delete", "rot", "--yes");
        await _prometheus.UntilAnyAsync("absent({volume='rot'}) and on () sum(up) == 4");
    }

    private async Task ANodeDiesAsync()
    {
        await using (BlockLoad load = await BlockLoad.StartAsync(Alpha.SocketOf("web"), "web"))
        {
            await CauseAsync(
                Gamma.KillAsync,
                ("QublkNodeUnreachable", "node='gamma'"),
                ("QublkQuorumLost", "volume='pair', code='quorum-lost-suspended'"),
                ("QublkHostLost", "volume='manual'"),
                ("QublkNoSpareReplica", "volume='db', code='quorum-just-met'"),
                ("QublkVolumeDegraded", "volume='idle', code='detached-degraded'"));
            await EveryPanelHasDataAsync();
        }

        // With no node to take it over, the volume is stopped for another reason.
        await CauseAsync(
            () => Task.WhenAll(_cluster.Nodes.Where(node => node != Gamma)
                .Select(node => Alpha.DoAsync("node", "cordon", node.Name))),
            ("QublkVolumeStopped", "volume='manual', code='attached-node-silent'"));
    }

    private async Task ItReturnsDamagedAsync()
    {
        await CauseAsync(
            async () =>
            {
                File.Delete(await ImageAsync("idle", Gamma));
                Gamma.Settings["certificates"] = "10d";
                await Gamma.StartAsync();
            },
            ("QublkReplicaBroken", "volume='idle', code='replica-file-missing'"));
        await _prometheus.UntilNoneAsync("ALERTS{alertname=~'Qublk(NodeUnreachable|QuorumLost|HostLost)'}");
        await CauseAsync(
            () => Gamma.DoAsync("node", "rotate", "gamma"), ("QublkCertificateExpires", "node='gamma'"));
    }

    private async Task TheOthersDieAsync()
    {
        await CauseAsync(
            () => Task.WhenAll(Alpha.KillAsync(), _cluster.Beta.KillAsync()),
            ("QublkNoMetadataLeader", "job='qublk'"),
            ("QublkQuorumLost", "volume='idle', code='detached-too-few-replicas'"));
        await CauseAsync(
            () => Task.WhenAll(Gamma.KillAsync(), _cluster.Nodes[3].KillAsync()),
            ("QublkNotMonitored", "job='qublk'"));
    }

    private async Task EveryPanelHasDataAsync()
    {
        using var document = JsonDocument.Parse(
            await File.ReadAllTextAsync(Path.Combine(Checkout.Root, "deploy/grafana/qublk.json")));
        IEnumerable<string> variables = document.RootElement.GetProperty("templating").GetProperty("list")
            .EnumerateArray().Where(variable => variable.GetProperty("type").GetString() == "query")
            .Select(variable => Regex.Replace(
                variable.GetProperty("query").GetString()!, @"^label_values\((.*), (\w+)\)$",
                "count by ($2) ($1) unless on ($2) vector(0)"));
        IEnumerable<string> panels = document.RootElement.GetProperty("panels").EnumerateArray()
            .Where(panel => panel.GetProperty("type").GetString() != "row")
            .SelectMany(panel => panel.GetProperty("targets").EnumerateArray())
            .Select(target => target.GetProperty("expr").GetString()!);
        foreach (string query in variables.Concat(panels))
        {
            await _prometheus.UntilAsync(
                query.Replace("$job", "qublk", StringComparison.Ordinal)
                    .Replace("$volume", ".*", StringComparison.Ordinal)
                    .Replace("$__rate_interval", "10m", StringComparison.Ordinal),
                found => found.Any(series => double.IsFinite(TestPrometheus.ValueOf(series))));
        }
    }

    private async Task<string> ImageAsync(string volume, TestNode node) =>
        _cluster.ImagesOf((await Alpha.VolumeAsync(volume))!.Value)
            .Single(image => image.StartsWith(node.Data, StringComparison.Ordinal));
}
