using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>A service of the guide of release 0.5, on hosts that fail.</summary>
[Trait("Kind", "ServiceHosts")]
public sealed class HostFaultTests : ServiceLab
{
    [Fact]
    public async Task PostgreSqlLeavesAHostThatIsCutOffFrozenOrShutDown()
    {
        await PrepareAsync();

        // Sockets start before the daemon, unless they are told otherwise.
        await OnBothAsync(
            "cd /etc/systemd/system && printf '[Socket]\\nListenStream=7\\n' >echo.socket && " +
            "printf '[Service]\\nType=oneshot\\nExecStart=true\\n' >echo.service && cd && " +
            "sed -i '1a \"service-units\": [\"postgresql@17-main\", \"echo.socket\"],' " +
            "/etc/qublk/qublk.json && " +
            "sed -i '1a \"service-mounts\": [\"/srv/pg\", \"/srv/pg-wal\"],' /etc/qublk/qublk.json && " +
            "systemctl restart qublk");
        await UntilAsync(Alpha, "qublk volume create pg-data --size 1G --if-not-exists");
        await Alpha.DoAsync("qublk volume create pg-wal --size 1G");
        await StartAsync(
            "--volume pg-data:/srv/pg --volume pg-wal:/srv/pg-wal",
            $"--unit postgresql@17-main --unit echo.socket --address {Address}/24");
        await CutOffAsync(Alpha, Beta);
        await FreezeAsync(Beta, Alpha);
        await ShutDownAsync(Alpha, Beta);
        AssertBothHaveHadTheAddress();
        await FinishAsync();
    }

    private async Task CutOffAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        await host.DoAsync(
            "nft 'add table ip cut; add chain ip cut in { type filter hook input priority 0; }; " +
            "add rule ip cut in tcp dport 7450-7452 drop; add rule ip cut in tcp sport 7450-7452 drop; " +
            "add chain ip cut out { type filter hook output priority 0; }; " +
            "add rule ip cut out tcp dport 7450-7452 drop; add rule ip cut out tcp sport 7450-7452 drop'");
        await RunsOnAsync(next);
        await UntilAsync(host, "! findmnt /srv/pg && ! systemctl is-active postgresql@17-main");
        await host.DoAsync("nft delete table ip cut");
    }

    private async Task FreezeAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        await host.DoAsync($"p={Daemon}; kill -STOP $p");
        await RunsOnAsync(next);
        await UntilAsync(host, "! systemctl is-active echo.socket");
        await host.DoAsync("kill -CONT $p || echo 'the watchdog has ended it'");
    }

    private async Task ShutDownAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        await host.DoAsync("systemctl log-target kmsg");
        Task booted = host.TypeAsync("reboot");
        await RunsOnAsync(next);
        await booted;
        Assert.DoesNotContain("ordering cycle", host.KernelLog, StringComparison.Ordinal);
        await Client.DoAsync(
            $"qublk events --since 1h | grep 'service pg' | tail -n 4 | grep 'moves from node {host.Name}'");
    }
}
