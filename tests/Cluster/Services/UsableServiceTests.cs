using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Services;

/// <summary>A service counts as running only if its clients can use it, and harms no host.</summary>
public sealed class UsableServiceTests
{
    [Fact]
    public Task AFormerMountUnitIsRefused() => ServiceCluster.RunAsync(async cluster =>
    {
        TestSystemd systemd = cluster[cluster.Alpha];
        string former = Path.Combine(systemd.Etc, "srv-old.mount");
        await File.WriteAllTextAsync(former, "[Mount]\nWhat=/dev/drbd0\nWhere=/srv/old\n");
        (await systemd.AskAsync("daemon-reload")).Done();
        Outcome refused = await CreateAsync(cluster, "--volume wal:/srv/old");
        Assert.Contains($"would use {former} instead of mounting the volume", refused.Error);
    });

    [Fact]
    public Task TheAddressNeedsItsLinkAndSparesTheHostsOwn() => ServiceCluster.RunAsync(async cluster =>
    {
        // The clients' subnet lies within a larger one on another interface.
        for (int at = 0; at < 3; at++)
        {
            await cluster.IpAsync(at, "address", "add", $"10.85.0.{at + 1}/16", "dev", "wire");
            await cluster.IpAsync(at, "link", "add", "front", "up", "type", "veth", "peer", "name", "cable");
            await cluster.IpAsync(at, "link", "set", "cable", "up");
            await cluster.IpAsync(at, "address", "add", $"10.85.7.{at + 1}/24", "dev", "front");
        }

        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        (await CreateAsync(cluster, "--unit app --address 10.85.7.50/24")).Done();
        Assert.Contains("10.85.7.50", await AddressesAsync(0));

        // As after 'ifdown; ifup', the service's address is back before the host's.
        await cluster.IpAsync(0, "address", "flush", "dev", "front");
        await Wait.UntilAsync(
            async () => (await AddressesAsync(0)).Contains("10.85.7.50", StringComparison.Ordinal),
            () => "the address is not renewed");
        await cluster.IpAsync(0, "address", "add", "10.85.7.1/24", "dev", "front");
        await alpha.DoAsync("service", "move", "web", "beta");
        Assert.Contains("10.85.7.1/24", await AddressesAsync(0));

        await cluster.IpAsync(0, "link", "set", "cable", "down");
        await alpha.UntilPrintedAsync("service explain web", "has no carrier on front");
        await cluster.IpAsync(1, "link", "set", "cable", "down");
        Assert.Equal(cluster.Gamma.Name, await cluster.RunningElsewhereAsync(beta));
        Assert.Contains("10.85.7.50", await AddressesAsync(2));

        // With nowhere to go, it waits for the link.
        await cluster.IpAsync(2, "link", "set", "cable", "down");
        _ = await alpha.FindingAsync("data", "service-failed");
        await cluster.IpAsync(2, "link", "set", "cable", "up");
        _ = await cluster.RunningElsewhereAsync(beta);
        _ = Assert.Single(cluster[cluster.Gamma].Starts);

        async Task<string> AddressesAsync(int node) =>
            (await cluster.IpAsync(node, "address", "show", "dev", "front")).Output;
    });

    [Fact]
    public Task ATargetsPartsAreAwaitedAndChecked() => ServiceCluster.RunAsync(async cluster =>
    {
        const string Part = @"my\x2ddb.service";
        string steps = $"{cluster.Alpha.Log}.steps";
        foreach (TestNode node in cluster.All.Nodes)
        {
            await cluster[node].AddUnitAsync("stack.target", $"[Unit]\nWants={Part}\nAfter={Part}\n");
            await cluster[node].AddUnitAsync(Part, $"""
                [Unit]
                PartOf=stack.target
                [Service]
                ExecStartPre=sh -c 'echo {node.Name} starts >>{steps}'
                ExecStart=sleep 1d
                ExecStop=sh -c 'sleep 5; ip address | grep -q {ServiceCluster.Address}'
                ExecStop=sh -c 'echo {node.Name} has stopped >>{steps}'
                """);
            (await cluster[node].AskAsync("daemon-reload")).Done();
        }

        (await CreateAsync(cluster, $"--unit stack.target --address {ServiceCluster.Address}")).Done();
        await cluster.Alpha.DoAsync("service", "move", "web", "beta");
        Assert.Equal("alpha starts\nalpha has stopped\nbeta starts\n", await File.ReadAllTextAsync(steps));

        (await cluster[cluster.Beta].AskAsync("kill", Part)).Done();
        _ = await cluster.RunningElsewhereAsync(cluster.Beta);
    });

    [Fact]
    [Trait("Kind", "Long")]
    public Task AUnitThatDiesEveryFifteenSecondsMoves() => ServiceCluster.RunAsync(async cluster =>
    {
        TestSystemd systemd = cluster[cluster.Alpha];
        await systemd.ChangeUnitAsync("ExecStart=\nExecStart=sh -c 'sleep 15; exit 1'\nRestart=always");
        (await CreateAsync(cluster, "--unit app")).Done();
        await Wait.UntilAsync(() => systemd.Starts.Length > 2);
        _ = await cluster.RunningElsewhereAsync(cluster.Alpha);
        _ = await cluster.Alpha.FindingAsync("data", "service-failed-before");
    });

    [Fact]
    public Task AUnitCanBindEachAddress() => ServiceCluster.RunAsync(async cluster =>
    {
        for (int at = 0; at < 3; at++)
        {
            await cluster.IpAsync(at, "link", "add", "front", "up", "type", "veth", "peer", "name", "cable");
            await cluster.IpAsync(at, "link", "set", "cable", "up");
            await cluster[cluster.All.Nodes[at]].ChangeUnitAsync(
                $"Type=forking\nExecStart=\nExecStart=nbdkit --ipaddr {ServiceCluster.Address} null\n" +
                "ExecStartPost=nbdkit --ipaddr 203.0.113.7 null");
        }

        (await CreateAsync(
            cluster,
            $"--volume wal --unit app --address {ServiceCluster.Address} --address 203.0.113.7@front"))
            .Done();
        await cluster.SettleAsync();
        cluster.All.Network.Plug(0, isIn: false);
        TestNode next = await cluster.NextHostAsync(cluster.Alpha);
        _ = Assert.Single(cluster[next].Starts);
        int place = next == cluster.Beta ? 1 : 2;
        Assert.Contains("203.0.113.7/32", (await cluster.IpAsync(place, "address", "show", "front")).Output);
    });

    [Fact]
    public Task AHostWithoutADaemonStopsTheUnits() => ServiceCluster.RunAsync(async cluster =>
    {
        (await CreateAsync(cluster, "--volume wal --unit app")).Done();
        await cluster.SettleAsync();
        await cluster.Alpha.TerminateAsync();
        _ = await cluster.RunningElsewhereAsync(cluster.Alpha);
        await Wait.UntilAsync(
            async () => !await cluster[cluster.Alpha].IsActiveAsync("qublk-service@web.target"),
            () => "alpha goes on");
        Assert.NotEqual(0, (await cluster[cluster.Alpha].AskAsync("start", "app")).Code);
        Assert.False(await cluster[cluster.Alpha].IsActiveAsync("app"));
    });

    [Fact]
    public Task OnlyForceTakesAPausedServiceFromASilentHost() => ServiceCluster.RunAsync(async cluster =>
    {
        (await CreateAsync(cluster, "--volume wal --unit app")).Done();
        await cluster.SettleAsync();
        await cluster.Alpha.DoAsync("service", "pause", "web");
        await cluster.Alpha.TerminateAsync();
        foreach (string command in (string[])["resume web", "move web", "stop web", "delete web --yes"])
        {
            (await cluster.Beta.TypeAsync($"service {command}")).Refused(6, "its units may still run there");
        }

        (await cluster[cluster.Alpha].AskAsync("stop", "app")).Done();
        await cluster.Beta.DoAsync("service", "move", "web", "--force");
        await cluster.Beta.DoAsync("service", "resume", "web");
        _ = await cluster.RunningElsewhereAsync(cluster.Alpha);
    });

    [Fact]
    public Task ANewDaemonStartsNothingThatAPauseHasStopped() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        (await CreateAsync(cluster, "--unit app")).Done();
        await alpha.DoAsync("service", "pause", "web");
        (await cluster[alpha].AskAsync("stop", "app")).Done();
        await alpha.TerminateAsync();
        await alpha.StartAsync();
        await alpha.UntilPrintedAsync("volume list", "healthy");
        _ = await alpha.FindingAsync("data", "service-not-running");
        _ = Assert.Single(cluster[alpha].Starts);
        await alpha.DoAsync("service", "resume", "web");
        Assert.True(await cluster[alpha].IsActiveAsync("app"));
    });

    [Fact]
    public Task ThePartOfAnUmbrellaServiceIsChecked() => ServiceCluster.RunAsync(async cluster =>
    {
        foreach (TestNode node in cluster.All.Nodes)
        {
            await cluster[node].AddUnitAsync("db.service",
                "[Unit]\nWants=part.service\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=true\n");
            await cluster[node].AddUnitAsync(
                "part.service", "[Unit]\nPartOf=db.service\n[Service]\nExecStart=sleep 1d\n");
        }

        (await CreateAsync(cluster, "--volume wal --unit db")).Done();
        await cluster.SettleAsync();
        (await cluster[cluster.Alpha].AskAsync("kill", "part")).Done();
        _ = await cluster.RunningElsewhereAsync(cluster.Alpha);
    });

    [Fact]
    public Task AStartAndAStopEndAtTheirLimits() => ServiceCluster.RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        await cluster[alpha].ChangeUnitAsync("ExecStop=sleep 1d\nTimeoutStopSec=infinity");
        string saved = $"{alpha.Log}.saved";
        foreach (TestNode node in cluster.All.Nodes)
        {
            await cluster[node].AddUnitAsync(
                "db.service", $"[Service]\nExecStart=sleep 1d\nExecStop=sh -c 'kill $MAINPID && >{saved}'\n");
        }

        (await CreateAsync(cluster, "--unit db --unit app")).Done();
        await alpha.DoAsync(
            "service", "set", "web", "--stop-timeout", "2s", "--start-timeout", "5s",
            "--hosts", "alpha,beta");
        _ = Assert.Single(cluster[alpha].Starts);
        (await alpha.TypeAsync("service move web gamma")).Refused(6, "may run only on alpha or beta");

        await cluster[beta].ChangeUnitAsync(
            "ExecStartPre=sh -c 'trap \"\" TERM; sleep 1d'\nTimeoutSec=infinity");
        (await alpha.TypeAsync("service move web beta --no-wait")).Done();
        await alpha.UntilPrintedAsync("events --since 1h", "so app.service was killed");
        await Wait.UntilAsync(() => File.Exists(saved));
        Assert.Equal(alpha.Name, await cluster.RunningElsewhereAsync(beta));
        await beta.UntilPrintedAsync("events --since 1h", "it has not started within 5 s");
        Assert.Equal("failed", (await cluster[beta].AskAsync("is-active", "app")).Output.Trim());
    });

    [Theory]
    [InlineData("", "would not stop db.service with stack.target")]
    [InlineData("DefaultDependencies=no\nBefore=basic.target", "comes before basic.target")]
    public Task AUnitThatWouldNotStopInOrderIsRefused(string lines, string cause) => ServiceCluster.RunAsync(
        async cluster =>
        {
            TestSystemd systemd = cluster[cluster.Alpha];
            await systemd.AddUnitAsync("stack.target", "[Unit]\nWants=db.service\n");
            await systemd.AddUnitAsync("db.service", $"[Unit]\n{lines}\n[Service]\nExecStart=sleep 1d\n");
            string units = lines == "" ? "--unit stack.target" : "--unit db";
            Assert.Contains(cause, (await CreateAsync(cluster, units)).Error);
        });

    [Fact]
    [Trait("Kind", "Long")]
    public Task AStartTimeoutCoversTheFirstCheck() => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster[cluster.Alpha].ChangeUnitAsync(
            $"ExecStart=\nExecStart=sh -c 'sleep 40; exec nbdkit -f --port {TestSystemd.Port} null'");
        Outcome created =
            await CreateAsync(cluster, $"--unit app --check tcp:{TestSystemd.Port} --start-timeout 5m");
        Assert.Contains("runs on node alpha", created.Text);
    });

    [Fact]
    [Trait("Kind", "Long")]
    public Task ACheckThatHangsIsEnded() => ServiceCluster.RunAsync(async cluster =>
    {
        TestSystemd systemd = cluster[cluster.Alpha];
        string once = $"{cluster.Alpha.Log}.once";
        await systemd.AddUnitAsync(
            "probe.service", $"[Service]\nType=oneshot\nExecStart=sh -c '! mkdir {once} || sleep 1d'\n");
        Assert.Contains(
            "runs on node alpha", (await CreateAsync(cluster, "--unit app --check unit:probe")).Text);
    });

    private static Task<Outcome> CreateAsync(ServiceCluster cluster, string options) =>
        cluster.Alpha.TypeAsync($"service create web --node alpha --volume data {options}");
}
