using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>A network of the clients, which alpha has from networkd and beta from NetworkManager.</summary>
[Trait("Kind", "ServiceNetwork")]
public sealed class NetworkTests : ServiceLab
{
    private const string V6 = "fd00:7::50", V4 = "198.51.100.50";

    [Fact]
    public async Task PostgreSqlBindsTwoAddressesThatOutlastTheirManagers()
    {
        await PrepareAsync();
        await Task.WhenAll(
            Alpha.DoAsync(
                "ip link add front link eth0 type macvlan && printf '%s\\n' [Match] Name=front [Network] " +
                "Address=198.51.100.1/24 Address=fd00:7::1/64 IPv6AcceptRA=no " +
                ">/etc/systemd/network/front.network && systemctl start systemd-networkd"),
            Beta.DoAsync(
                "udevadm trigger --settle --action=add --subsystem-match=net && " +
                "systemctl start NetworkManager && nm-online -sq -t 120; nmcli connection add type macvlan " +
                "con-name front ifname front dev eth0 mode bridge ip4 198.51.100.2/24 ip6 fd00:7::2/64"),
            Client.DoAsync(
                "ip address add 198.51.100.3/24 dev eth0 && ip address add fd00:7::3/64 dev eth0"));
        await OnBothAsync(
            $"echo \"listen_addresses='{V6},{V4}'\" >>/etc/postgresql/17/main/conf.d/own.conf && " +
            "qublk service permit postgresql@17-main /srv/pg");
        await UntilAsync(Alpha, "ip address show front | grep fd00:7::1");
        await Alpha.DoAsync("qublk volume create pg --size 1G");
        await StartAsync(
            "--volume pg:/srv/pg", $"--unit postgresql@17-main --address {V6}/64 --address {V4}@front", V6);

        await Alpha.DoAsync("ip -4 address flush front && sleep 1 && systemctl restart systemd-networkd");
        await Alpha.DoAsync("networkctl reconfigure front");
        await ServesBothAsync(Alpha);
        await RecoverAsync();
        await Client.DoAsync("qublk service move pg beta");
        await Alpha.DoAsync($"ip address show front | grep 198.51.100.1/24 && ! ip address | grep {V4}");

        await Beta.DoAsync("nmcli connection up front && systemctl restart NetworkManager");
        await ServesBothAsync(Beta);
        await RecoverAsync();
        await Beta.DoAsync("ip link set front protodown on");
        await ServesBothAsync(Alpha);
        await UntilAsync(Client, "qublk service explain pg | grep 'node beta has no'");
        await FinishAsync();
    }

    private async Task ServesBothAsync(InstallHost host)
    {
        await RunsOnAsync(host);
        await UntilAsync(Client, $"pg_isready -h {V4}");
    }
}
