using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>A database that hangs, crashes or cannot start.</summary>
[Trait("Kind", "ServiceUnits")]
public sealed class UnitFaultTests : ServiceLab
{
    private const string Unit = "postgresql@17-main";
    private const string Kills = "qublk events --since 1h | grep 'was killed'";

    [Fact]
    public async Task PostgreSqlInATargetOutlastsItsFaults()
    {
        await PrepareAsync();
        await OnBothAsync(
            $"cd /etc/systemd/system && printf '[Unit]\\nWants={Unit}.service\\n' >db.target && " +
            $"mkdir {Unit}.service.d && printf '%s\\n' [Unit] PartOf=db.target [Service] Restart=always " +
            $">{Unit}.service.d/own.conf && cd && systemctl daemon-reload && " +
            "qublk service permit db.target /srv/pg");
        await Alpha.DoAsync("qublk volume create pg --size 1G");
        await StartAsync("--volume pg:/srv/pg", $"--unit db.target --address {Address} --max-restarts 1");
        await AStandbyDelaysNoMoveAsync(Alpha, Beta);
        await AHungStopIsKilledAsync(Beta, Alpha);
        await CrashesMoveItAsync(Alpha, Beta);
        await AShellIsNamedAsync(Beta, Alpha);
        await FinishAsync();
    }

    // Its sender has no timeout here, so it would wait for ever without the address.
    private async Task AStandbyDelaysNoMoveAsync(InstallHost host, InstallHost next)
    {
        await Client.DoAsync(
            "mkdir /run/wal && " +
            "systemd-run -q /usr/lib/postgresql/17/bin/pg_receivewal -n -D /run/wal -d \"$DB\"");
        await UntilAsync(Client, "psql \"$DB\" -c 'table pg_stat_replication' | grep -c streaming");
        await UntilAsync(Client, $"qublk service move pg {next.Name}");
        await RunsOnAsync(next);
        await host.DoAsync($"! {Kills}");
    }

    private async Task AHungStopIsKilledAsync(InstallHost host, InstallHost next)
    {
        await host.DoAsync(
            "qublk service set pg --stop-timeout 20s && " +
            "kill -STOP $(runuser -u postgres -- psql -Atc " +
            "\"select pid from pg_stat_activity where backend_type = 'checkpointer'\")");
        await UntilAsync(Client, $"qublk service move pg {next.Name}");
        await RunsOnAsync(next);
        await host.DoAsync($"{Kills} | grep {Unit}");
    }

    private async Task CrashesMoveItAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        await host.DoAsync($"systemctl kill --signal=KILL {Unit}");
        await UntilAsync(
            host, $"[ $(systemctl show -P NRestarts {Unit}) = 1 ] && systemctl is-active {Unit}");
        await host.DoAsync($"systemctl kill --signal=KILL {Unit}");
        await RunsOnAsync(next);
        await Client.DoAsync($"qublk service explain pg | grep 'has failed on node {host.Name}'");
    }

    private async Task AShellIsNamedAsync(InstallHost host, InstallHost next)
    {
        await UntilAsync(Client, "! qublk volume list | grep -E 'degraded|unavailable'");
        await host.DoAsync(ShellIn("/srv/pg"));
        (int code, string output) = await Client.TypeAsync("qublk service move pg");
        Assert.True(code != 0 && output.Contains("sleep", StringComparison.Ordinal), output);
        await RunsOnAsync(host);
        await host.DoAsync("kill $shell");
        await Client.DoAsync($"qublk node maintain {host.Name}");
        await RunsOnAsync(next);
        await Client.DoAsync($"qublk node maintain {host.Name} --end");
    }
}
