using System.Diagnostics;
using System.Text.Json;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Volumes;
using Ublk.Testing;
using Ublk.Tests.Cluster.Findings;
using Ublk.Tests.Cluster.Snapshots;
using Xunit;

namespace Ublk.Tests.Cluster.Services;

/// <summary>Services with real units and addresses. tests/Vm/Services has those with mounts.</summary>
public sealed class ServiceTests
{
    [Fact]
    public Task WrongPartsAreRefusedAndChangeNothing() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await cluster.IpAsync(2, "address", "add", "10.98.0.60/24", "dev", "wire");
        await cluster.IpAsync(2, "address", "add", "10.98.0.61/24", "dev", "wire");
        await cluster.IpAsync(2, "rule", "add", "from", "10.98.0.61", "ipproto", "tcp", "blackhole");
        (string[] Options, string Cause)[] mistakes =
        [
            (["--unit", "sshd"], "does not permit the unit sshd.service"),
            (["--unit", "absent"], "lacks the unit absent.service"),
            (["--unit", "app\nExecStart=/bin/sh"], "cannot be a unit"),
            (["--volume", "wal:/etc"], "does not permit the mount point /etc"),
            (["--volume", "wal:/srv/../etc"], "cannot be a mount point"),
            (["--volume", "wal:/srv/old", "--mount-options", "nobarrier"], "cannot be a mount option"),
            (["--hosts", "beta"], "may run only on beta"),
            (["--hosts", "alpha,omega"], "there is no node omega"),
            (["--stop-timeout", "2d"], "timeouts are 1s to 1d"),
            (["--unit", "app", "--address", "10.98.0.50@eth9"], "has no interface eth9"),
            (["--volume", "none"], "there is no volume none"),
            (["--unit", "app", "--address", "10.99.0.5"], "no interface in the subnet"),
            (["--unit", "app", "--address", "10.98.0.60"], "finds another machine"),
            (["--unit", "app", "--address", "10.98.0.61"], "finds another machine"),
        ];
        foreach ((string[] options, string cause) in mistakes)
        {
            Outcome refused = await alpha.AskAsync(
                ["service", "create", "web", "--volume", "data", "--node", "alpha", .. options]);
            Assert.NotEqual(0, refused.Code);
            Assert.Contains(cause, refused.Error);
        }

        JsonElement status = await alpha.StatusAsync();
        Assert.Null(status.Member("services"));
        Assert.All(
            status.GetProperty("volumes").EnumerateArray(), one => Assert.Null(one.Member("attachment")));
    });

    [Fact]
    public Task AServiceOutlastsARestartAndLeavesAFrozenHost() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode gamma = cluster.Gamma;
        await cluster.CreateAsync(gamma);
        Assert.Empty(await File.ReadAllTextAsync($"{gamma.Log}.hook.said"));
        (await gamma.AskAsync("volume", "move", "wal", "beta")).Refused(6, "follows service web");
        await gamma.TerminateAsync();
        Assert.Equal([gamma], await cluster.HoldersAsync());
        await gamma.StartAsync();
        await cluster.SettleAsync();
        _ = Assert.Single(cluster[gamma].Starts);
        Assert.Contains(
            "service-running", (await gamma.DoAsync("service", "explain", "web", "--json")).Output);

        // The daemon stops what it has started, also without its files.
        gamma.Freeze();
        Directory.Delete(gamma.Run + "/services", recursive: true);
        TestNode next = await cluster.NextHostAsync(gamma);
        await TestCluster.UntilServedAsync(next, "wal", next);
        gamma.Thaw();
        await cluster.SettleAsync();
        Assert.False(await cluster[gamma].IsActiveAsync("app"));
    });

    // The stop may wait for a volume, which only the next daemon can serve.
    [Fact]
    public Task TheDaemonCanStartWhileAServiceStops() => ServiceCluster.RunAsync(async cluster =>
    {
        TestSystemd systemd = cluster[cluster.Alpha];
        await systemd.ChangeUnitAsync("ExecStop=sleep 1d\nTimeoutStopSec=infinity");
        await cluster.CreateAsync(cluster.Alpha);
        (await systemd.AskAsync("stop", "--no-block", "qublk-service@web.target")).Done();
        (await systemd.AskAsync("start", "--no-block", "qublk")).Done();
        await Wait.UntilAsync(() => systemd.IsActiveAsync("qublk"), () => "the daemon waits for the stop");
        Assert.True(await systemd.IsActiveAsync("qublk-service@web.target"), "the stop has ended");
    });

    [Theory]
    [InlineData("")]
    [InlineData("ExecStop=sleep 1d\nTimeoutStopSec=infinity")]
    public Task AHostThatIsCutOffStopsItsService(string lines) => ServiceCluster.RunAsync(
        async cluster =>
        {
            await cluster[cluster.Alpha].ChangeUnitAsync(lines);
            await cluster.CreateAsync(cluster.Alpha);
            await cluster.SettleAsync();
            cluster.All.Network.Plug(0, isIn: false);
            Assert.Equal(cluster.Beta, await cluster.NextHostAsync(cluster.Alpha));
            await Wait.UntilAsync(
                async () => !await cluster[cluster.Alpha].IsActiveAsync("app"), () => "alpha goes on");
            cluster.All.Network.Plug(0, isIn: true);
            await cluster.SettleAsync();
        },
        hasWitness: true);

    // No other node can take the service, so its volumes return while a part of its unit still hangs.
    [Fact]
    public Task AHungUnitIsKilledAlthoughItsVolumesReturn() => ServiceCluster.RunAsync(
        async cluster =>
        {
            TestSystemd systemd = cluster[cluster.Alpha];
            await systemd.AddUnitAsync("part.service", """
                [Unit]
                PartOf=app.service
                After=app.service
                [Service]
                ExecStart=sleep 1d
                ExecStop=sleep 1d
                TimeoutStopSec=infinity
                """);
            await systemd.ChangeUnitAsync("[Unit]\nWants=part.service");
            await cluster.CreateAsync(cluster.Alpha);
            await cluster.Alpha.DoAsync("node", "cordon", "beta");
            var run = new VolumeRunDirectory(cluster.Alpha.Run);
            string? lost = run.AttachmentTagOf("data");
            cluster.All.Network.Plug(0, isIn: false);
            await Wait.UntilAsync(async () => !await systemd.IsActiveAsync("part"), () => "alpha goes on");
            cluster.All.Network.Plug(0, isIn: true);
            await Wait.UntilAsync(() => systemd.IsActiveAsync("part"), () => "the part still hangs");
            Assert.Equal(cluster.Alpha, await cluster.NextHostAsync(cluster.Beta));
            Assert.NotEqual(lost, run.AttachmentTagOf("data"), StringComparer.Ordinal);
        },
        hasWitness: true);

    [Fact]
    public Task AFailureAndMaintenanceMoveTheWholeService() => ServiceCluster.RunAsync(async cluster =>
    {
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        await cluster.CreateAsync(alpha);
        await File.WriteAllTextAsync(cluster[beta].Broken, "");
        _ = await alpha.AskAsync("service", "move", "web", "beta", "--no-wait");
        TestNode host = await cluster.NextHostAsync(beta);
        Assert.NotEmpty(cluster[beta].Starts);
        _ = await alpha.FindingAsync("wal", "service-failed-before");

        File.Delete(cluster[beta].Broken);
        await cluster.SettleAsync();
        Assert.Contains("starts service web", (await alpha.AskAsync("drill", "plan")).Output);
        await alpha.DoAsync("node", "maintain", host.Name);
        TestNode next = await cluster.NextHostAsync(host);
        await TestCluster.UntilServedAsync(next, "wal", next);
        Assert.False(await cluster[host].IsActiveAsync("app"));
        _ = await alpha.FindingAsync("data", "service-node-unfit");
    });

    [Fact]
    public Task AServiceThatCanGoNowhereStaysAndIsTriedAgain() => ServiceCluster.RunAsync(
        async cluster =>
        {
            TestNode alpha = cluster.Alpha;
            await cluster.CreateAsync(alpha);
            await alpha.DoAsync("node", "cordon", "beta");
            _ = await alpha.FindingAsync("data", "service-no-spare");
            Assert.Contains("cannot move", (await alpha.AskAsync("service", "move", "web")).Error);
            await File.WriteAllTextAsync(cluster[alpha].Broken, "");
            (await cluster[alpha].AskAsync("kill", "app")).Done();
            _ = await alpha.FindingAsync("data", "service-failed");
            File.Delete(cluster[alpha].Broken);
            Assert.Equal(alpha, await cluster.NextHostAsync(cluster.Beta));

            await alpha.DoAsync("service", "stop", "web");
            _ = await alpha.FindingAsync("data", "service-stopped");
            Assert.Contains(
                "lacks", (await alpha.AskAsync("service", "set", "web", "--unit", "absent")).Error);
            await alpha.DoAsync("service", "start", "web");
            Assert.Equal([alpha], await cluster.HoldersAsync());
        },
        hasWitness: true);

    // The metadata refuses to undo the attach, because the volume follows the service by then.
    [Fact]
    public Task AServiceOutlivesTheFailureOfTheAttachThatItHasAdopted() => ServiceCluster.RunAsync(
        async cluster =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.CreateAsync("all", "--quorum", "3");
            cluster.All.Network.Plug(2, isIn: false);
            using Process attach = alpha.Spawn("volume", "attach", "all", "--nbd");
            _ = await alpha.FindingAsync("all", "claiming-without-quorum");
            ulong adopted = await EpochAsync();
            await alpha.DoAsync("service", "create", "web", "--volume", "all", "--unit", "app", "--no-wait");
            attach.Kill();
            await Wait.UntilAsync(
                async () => await EpochAsync() >= adopted + ClusterRules.EpochsAtOnce,
                () => "alpha does not take the volume again");
            cluster.All.Network.Plug(2, isIn: true);
            Assert.Equal(alpha.Name, await cluster.RunningElsewhereAsync(cluster.Beta));

            async Task<ulong> EpochAsync() => (await alpha.VolumeAsync("all"))?.GetProperty("attachment")
                .GetProperty("epoch").GetUInt64() ?? 0;
        });

    [Fact]
    public Task APausedServiceIsLeftAloneAndAFileDescribesIt() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        string file = $"{alpha.Log}.yaml";
        await File.WriteAllTextAsync(file, $"""
            services:
              - name: web
                volumes: [data, wal]
                units: app
                address: {ServiceCluster.Address}
                node: alpha
            """);
        await alpha.DoAsync("apply", file, "--yes");
        Assert.Equal([alpha], await cluster.HoldersAsync());
        await File.WriteAllTextAsync(file, (await alpha.DoAsync("volume", "list", "--export")).Output);
        Assert.Contains("services:", await File.ReadAllTextAsync(file));
        Assert.Contains("nothing differs", (await alpha.DoAsync("apply", file)).Output);

        await alpha.DoAsync("service", "pause", "web");
        (await cluster[alpha].AskAsync("stop", "app")).Done();
        Assert.Contains("is paused", (await alpha.AskAsync("status")).Output);
        _ = await alpha.FindingAsync("data", "service-paused");
        _ = await alpha.FindingAsync("data", "service-not-running");
        await alpha.DoAsync("service", "resume", "web");
        Assert.True(await cluster[alpha].IsActiveAsync("app"));

        await File.WriteAllTextAsync(
            file, "volumes: [{name: wal, state: absent}]\nservices: [{name: web, state: absent}]");
        await alpha.DoAsync("apply", file, "--yes");
        Assert.Empty(await cluster.HoldersAsync());
        Assert.Null(await alpha.VolumeAsync("wal"));
        Assert.Null((await alpha.VolumeAsync("data"))!.Value.Member("attachment"));
    });

    [Theory]
    [Trait("Kind", "Long")]
    [InlineData("ExecStart=sh -c 'sleep 3; exit 1'\nRestart=always", "none")]
    [InlineData("ExecStart=sleep 1d", "tcp:5432")]
    public Task AUnitThatDoesNotWorkIsRestarted(string lines, string check) => ServiceCluster.RunAsync(
        async cluster =>
        {
            TestNode alpha = cluster.Alpha;
            await alpha.DoAsync("node", "cordon", "beta");
            await cluster[alpha].ChangeUnitAsync($"ExecStart=\n{lines}");
            await alpha.DoAsync(
                "service", "create", "web", "--volume", "data", "--unit", "app", "--check", check,
                "--no-wait");
            _ = await alpha.FindingAsync("data", "service-failed");
            await cluster[alpha].ChangeUnitAsync("");
            Assert.Equal(alpha.Name, await cluster.RunningElsewhereAsync(cluster.Beta));
        },
        hasWitness: true);

    [Fact]
    public Task AnAddressOfIpv6Follows() => ServiceCluster.RunAsync(async cluster =>
    {
        await Task.WhenAll(Enumerable.Range(0, 3).Select(
            at => cluster.IpAsync(at, "address", "add", $"fd00::{at + 1}/64", "dev", "wire", "nodad")));
        await cluster.Alpha.DoAsync(
            "service", "create", "web", "--volume", "data", "--unit", "app", "--address", "fd00::50",
            "--check", $"tcp:{TestSystemd.Port}", "--node", "alpha");
        await cluster.Alpha.DoAsync("service", "move", "web", "beta");
        Assert.DoesNotContain("fd00::50", (await cluster.IpAsync(0, "address")).Output);
        Assert.Contains("fd00::50", (await cluster.IpAsync(1, "address")).Output);
    });

    [Fact]
    public Task AFailedCreationDetachesOnlyWhatItHasAttached() => ServiceCluster.RunAsync(async cluster =>
    {
        TestNode alpha = cluster.Alpha;
        await alpha.DoAsync("volume", "attach", "data", "--node", "alpha", "--nbd");
        await alpha.CreateAsync("all", "--quorum", "3");
        await cluster.Gamma.KillAsync();
        Outcome creation = await alpha.TypeAsync(
            "service create web --volume data --volume wal --volume all --unit app --node alpha");
        Assert.Contains("volume all", creation.Error);
        Assert.NotNull((await alpha.VolumeAsync("data"))!.Value.Member("attachment"));
        Assert.Null((await alpha.VolumeAsync("wal"))!.Value.Member("attachment"));
        Assert.Null((await alpha.StatusAsync()).Member("services"));
    });

    [Fact]
    public Task AnInterruptedCreationCanBeRepeated() => ServiceCluster.RunAsync(async cluster =>
    {
        const string Create = "service create web --volume data --unit app --node alpha --if-not-exists";
        (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
        string held = cluster[alpha].Held, calls = cluster[alpha].HeldCalls;
        await File.WriteAllTextAsync(calls, "");
        await File.WriteAllTextAsync(held, "");
        Task<Outcome> creation = beta.TypeAsync(Create);
        await Wait.UntilAsync(() => File.ReadAllText(calls).Contains("app", StringComparison.Ordinal));
        await beta.KillAsync();
        File.Delete(held);
        Assert.NotEqual(0, (await creation).Code);
        await alpha.UntilPrintedAsync("service list", "has no host yet");
        await beta.StartAsync();
        await TestCluster.UntilAsync(
            alpha, status => status.Member("leader") is not null, "there is a leader");
        (await alpha.TypeAsync("volume attach data --nbd")).Refused(6, "is reserved for a service");

        Outcome[] again = await Task.WhenAll(cluster.All.Nodes.Select(node => node.TypeAsync(Create)));
        Assert.All(again, one => Assert.Contains("runs on node alpha", one.Text));
        _ = Assert.Single(cluster[alpha].Starts);
    });

    [Fact]
    public Task ACreationCanBeRepeatedWithoutALeader() => ServiceCluster.RunAsync(async cluster =>
    {
        await cluster.CreateAsync(cluster.Alpha);
        await Task.WhenAll(cluster.Beta.KillAsync(), cluster.Gamma.KillAsync());
        Outcome again = await cluster.Alpha.TypeAsync(
            $"service create web {string.Join(' ', ServiceCluster.Parts)} --if-not-exists --no-wait --json");
        Assert.False(again.Changed(), again.Text);
    });

    // For 'eng/bench service'.
    [Fact(Explicit = true)]
    [Trait("Kind", "Measurement")]
    public Task MeasuresAServicesFailover() => ServiceCluster.RunAsync(async cluster =>
    {
        List<(double Start, double Address)> seconds = [];
        await cluster.CreateAsync(cluster.Alpha);
        for (int round = 0; round < int.Parse(Environment.GetEnvironmentVariable("QUBLK_ROUNDS")!); round++)
        {
            // A planned move ends the pause between failovers.
            TestNode host =
                (await cluster.HoldersAsync()).Single() == cluster.Beta ? cluster.Gamma : cluster.Beta;
            await cluster.Alpha.DoAsync("service", "move", "web", host.Name);
            await cluster.SettleAsync();
            DateTimeOffset died = DateTimeOffset.UtcNow;
            await Task.WhenAll(host.KillAsync(), cluster[host].DisposeAsync().AsTask());
            TestNode? next = null;
            await Wait.UntilAsync(
                async () =>
                    (next = (await cluster.HoldersAsync()).FirstOrDefault(one => one != host)) is not null,
                () => "no node takes the address");
            double address = (DateTimeOffset.UtcNow - died).TotalSeconds;
            _ = await cluster.RunningElsewhereAsync(host);
            seconds.Add(((cluster[next!].Starts[^1] - died).TotalSeconds, address));
            Directory.Delete(host.Run + "/services", recursive: true);
            await host.StartAsync();
            await cluster[host].StartAsync();
            await cluster.SettleAsync();
        }

        Console.WriteLine(
            $"units asked to start, s: {string.Join(' ', seconds.Select(one => $"{one.Start:F2}"))}");
        Console.WriteLine($"address up, s: {string.Join(' ', seconds.Select(one => $"{one.Address:F2}"))}");
        Assert.All(seconds, one => Assert.True(one is (<= 6, <= 6), "the limit is 6 s"));
    });
}
