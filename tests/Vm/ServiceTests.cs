using System.Diagnostics;
using Xunit;

namespace Ublk.Tests.Vm;

/// <summary>
/// The guides to services and to moving in, typed into two Debian hosts and a witness, and the faults that
/// a service must survive there. The witness is the client.
/// </summary>
[Trait("Kind", "Services")]
public sealed class ServiceTests : IDisposable
{
    // Emulated hosts on shared processors stall for seconds. tests/Cluster/Services has the default.
    private const string Silence = "6s";

    private const string Invocation = "systemctl show -P InvocationID postgresql@17-main";
    private const string Daemon = "$(systemctl show -P MainPID qublk)";

    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(6);

    private readonly InstallLab _lab = new("operate/services.md", "operate/moving-in.md");

    private InstallHost Alpha => _lab.Hosts[0];

    private InstallHost Beta => _lab.Hosts[1];

    private InstallHost Client => _lab.Hosts[2];

    [Fact]
    public async Task PostgreSqlAndNfsSurviveTheirHostsAndLvmMovesIn()
    {
        await FormClusterAsync();
        using var sentinel = new AddressSentinel(_lab.Cable, "192.0.2.50");
        await _lab.FollowAsync("1. Prepare the hosts");
        await _lab.FollowAsync("2. Put the data on volumes");
        await _lab.FollowAsync("3. Add the unit and the address");
        await Client.DoAsync(
            @"echo 'insert into orders default values returning id \watch 0.3' >/run/insert; " +
            "systemd-run -q --unit client -E PGPASSWORD -p Restart=always -p StartLimitIntervalSec=0 " +
            "-p RestartSec=2 -p StandardOutput=append:$PWD/committed -p StandardError=journal " +
            "/usr/lib/postgresql/17/bin/psql \"$DB\" -qAt -f /run/insert");
        await _lab.FollowAsync("4. Try it");
        await RunsOnAsync(Beta);
        await ADaemonsRestartOrDeathStopsNothingAsync(Beta);
        await CutOffAsync(Beta, Alpha);
        await FreezeAsync(Alpha, Beta);
        await BreakUnitAsync(Alpha, Beta);
        await MaintainAsync(Beta, Alpha);
        await _lab.FollowAsync("NFS");
        await KillAsync(Alpha, Beta);
        await ShutDownAsync(Beta, Alpha);
        await Client.DoAsync("systemctl stop client");
        Assert.Equal("", await Client.DoAsync(
            "psql \"$DB\" -At -c 'table orders' | sort | comm -13 - <(sort committed)"));
        Assert.All(sentinel.Answers, hosts => Assert.Single(hosts));
        Assert.Equal([1, 2], sentinel.Answers.Select(hosts => (int)hosts[0]).Distinct().Order());

        await MoveInAsync();
        await ADeadMountIsNotUsedAgainAsync();
        _lab.AssertFinished(hasFenced: true);
    }

    public void Dispose() => _lab.Dispose();

    private static string ShellIn(string directory) => $"cd {directory}; sleep 1d & shell=$!; cd";

    private static async Task UntilAsync(InstallHost host, string command)
    {
        for (long start = Stopwatch.GetTimestamp(); (await host.TypeAsync(command)).Code != 0;)
        {
            if (Stopwatch.GetElapsedTime(start) > s_limit)
            {
                Assert.Fail($"{host.Name}: '{command}' does not succeed\n" +
                    (await host.TypeAsync("qublk status; qublk events --since 10m")).Output);
            }

            await Task.Delay(TimeSpan.FromSeconds(3));
        }
    }

    private async Task FormClusterAsync()
    {
        await _lab.PackageAsync("1.0.0");
        await _lab.BootAsync(
            ["alpha", "beta", "gamma"], "postgresql,nfs-kernel-server,lvm2,nftables,iproute2");
        await Task.WhenAll(_lab.Hosts.Select(host => host.DoAsync(
            "export PAGER=cat; dpkg -i qublk_*.deb && " +
            $"sed -i '1a \"silence\": \"{Silence}\",' /etc/qublk/qublk.json && systemctl restart qublk")));
        await Alpha.DoAsync("qublk node init --address 192.0.2.1");
        string token = await Alpha.DoAsync("qublk token create --uses 2 2>&1 | grep ^qublk-join-");
        await Beta.DoAsync($"qublk node join {token} --address 192.0.2.2");
        await Client.DoAsync($"qublk node join {token} --address 192.0.2.3 --witness");
    }

    // Until the client commits on that host.
    private async Task RunsOnAsync(InstallHost host)
    {
        await UntilAsync(Client, $"qublk service list | grep -E '^pg +running +{host.Name}'");
        await Client.DoAsync("n=$(wc -l <committed)");
        await UntilAsync(Client, "(($(wc -l <committed) > n + 3))");
    }

    // Until either host may fail again.
    private Task RecoverAsync() => UntilAsync(
        Client, "qublk drill plan >plan; cat plan; (($(grep -c 'starts service pg' plan) == 2)) && " +
            "! qublk volume list | grep -E 'degraded|unavailable'");

    private async Task ADaemonsRestartOrDeathStopsNothingAsync(InstallHost host)
    {
        string started = await host.DoAsync(Invocation);

        // An emulated daemon often needs more than the 10 s that the cluster waits for it.
        await host.DoAsync("qublk service pause pg && dpkg -i qublk_*.deb");
        await UntilAsync(host, "qublk service resume pg");
        await RunsOnAsync(host);
        Assert.Equal(started, await host.DoAsync(Invocation));

        // The daemon dies while the kernel slowly reads a new device's chain of 40 partitions.
        await host.DoAsync("""
            qublk volume create slow --size 64M --limit-iops 10 && qublk volume attach slow &&
            perl -e 'open D, "+<", shift; for $n (0..40) { seek D, $n * 2**20 + 446, 0;
                print D pack "(x4 C x3 V V)2 x32 n", $n ? (0x83, 8, 8, $n < 40 ? 5 : 0, $n * 2048, 2048)
                    : (5, 2048, 90000, 0, 0, 0), 0x55AA }' /run/qublk/devices/slow
            """);
        await UntilAsync(host, "qublk volume detach slow");
        await host.DoAsync(
            $"p={Daemon}; n=$(ls /sys/block | wc -l); qublk volume attach slow & " +
            "until d=(/sys/block/*); ((${#d[@]} > n)); do :; done; kill -KILL $p; wait");
        await UntilAsync(Client, "qublk service list | grep -E '^pg +running'");
        await UntilAsync(host, "qublk volume detach slow && qublk volume delete slow --yes");
        await UntilAsync(Client, $"qublk service move pg {host.Name}");
        await RunsOnAsync(host);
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

    // A shell stays in the old mount, and the host must still be able to take the service back.
    private async Task FreezeAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        await host.DoAsync($"{ShellIn("/srv/pg")}; p={Daemon}; kill -STOP $p");
        await RunsOnAsync(next);
        await host.DoAsync("kill -CONT $p || echo 'the watchdog has ended it'");
    }

    private async Task BreakUnitAsync(InstallHost broken, InstallHost host)
    {
        const string Settings = "/etc/postgresql/17/main/postgresql.conf";
        await RecoverAsync();
        await broken.DoAsync($"echo nonsense >>{Settings}");
        (int code, string output) = await Client.TypeAsync($"qublk service move pg {broken.Name}");
        Assert.True(code == 0 || output.Contains("has failed on", StringComparison.Ordinal), output);
        await RunsOnAsync(host);
        await Client.DoAsync($"qublk service explain pg | grep 'has failed on node {broken.Name}'");
        await broken.DoAsync($"sed -i /^nonsense/d {Settings}");
    }

    private async Task MaintainAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        await host.DoAsync(ShellIn("/srv/pg"));
        (int code, string output) = await Client.TypeAsync("qublk service move pg");
        Assert.True(code != 0 && output.Contains("sleep", StringComparison.Ordinal), output);
        await RunsOnAsync(host);
        await host.DoAsync("kill $shell");
        await Client.DoAsync($"qublk node maintain {host.Name}");
        await RunsOnAsync(next);
        await Client.DoAsync($"qublk node maintain {host.Name} --end");
    }

    private async Task KillAsync(InstallHost host, InstallHost next)
    {
        await Client.DoAsync("exec 7>/srv/files/open && flock 7 && echo before >&7 && sync /srv/files/open");
        await RecoverAsync();
        Task booted = host.TypeAsync("echo b >/proc/sysrq-trigger");
        await RunsOnAsync(next);
        await Client.DoAsync("echo after >&7 && sync /srv/files/open && exec 7>&- && umount /srv/files");
        Assert.Equal("before\nafter", await next.DoAsync("cat /srv/nfs/share/open"));
        await booted;
        await Client.DoAsync("qublk service delete nfs --yes");
    }

    private async Task ShutDownAsync(InstallHost host, InstallHost next)
    {
        await RecoverAsync();
        Task booted = host.TypeAsync("reboot");
        await RunsOnAsync(next);
        await booted;
        await Client.DoAsync(
            $"qublk events --since 1h | grep 'service pg' | tail -n 4 | grep 'moves from node {host.Name}'");
    }

    // Loop devices stand for the old disk and for DRBD's device.
    private async Task MoveInAsync()
    {
        const string Mount = "findmnt -no ID /srv/shop";
        await Client.DoAsync("qublk service delete pg --yes");
        async Task<string> DiskAsync(string name) =>
            await Alpha.DoAsync($"truncate -s 64M {name} && modprobe loop && losetup --find --show {name}");
        string disk = _lab.Placeholders["/dev/sdb"] = await DiskAsync("disk");
        string drbd = _lab.Placeholders["/dev/drbd0"] = await DiskAsync("drbd");
        await Alpha.DoAsync(
            $"mkfs.ext4 -q -L legacy {drbd} && vgcreate shop {disk} && lvcreate -L 48M -n data shop && " +
            "mkfs.ext4 -q /dev/shop/data && mount --mkdir /dev/shop/data /srv/shop");
        string mount = await Alpha.DoAsync(Mount);
        await InstallLab.StartWriterAsync(Alpha, "/srv/shop/written");
        await _lab.FollowAsync("From LVM, without downtime");
        await _lab.FollowAsync("Let it fail over");
        await InstallLab.StopWriterAsync(Alpha);
        Assert.Equal(mount, await Alpha.DoAsync(Mount));
        await UntilAsync(Client, "qublk service move shop beta");
        await Beta.DoAsync("(cd /srv/shop/written && sha256sum --quiet --check sums)");

        await _lab.FollowAsync("From a plain DRBD device");
        await Alpha.DoAsync("qublk service create legacy --volume legacy:/srv/pg");
        Assert.Equal("legacy", await Alpha.DoAsync("findmnt -no LABEL /srv/pg"));
        await Alpha.DoAsync("qublk service delete legacy --yes");
        await Alpha.DoAsync("qublk volume create raw --size 16M && qublk volume attach raw");
        await Alpha.DoAsync("qublk service create raw --volume raw:/srv/pg 2>&1 | grep 'may hold data'");
    }

    // The packaged hook, without a service.
    private async Task ADeadMountIsNotUsedAgainAsync()
    {
        await Alpha.DoAsync(
            "t=qublk-volume@legacy.target; echo /run/qublk/devices/legacy /srv/my-db ext4 " +
            "nofail,x-systemd.requires=$t,x-systemd.wanted-by=$t >>/etc/fstab && " +
            "systemctl daemon-reload && qublk volume attach legacy");
        await UntilAsync(Alpha, "findmnt /srv/my-db");
        await Alpha.DoAsync(ShellIn("/srv/my-db"));
        await Beta.DoAsync("qublk volume attach legacy --takeover --yes");
        await UntilAsync(Alpha, "! findmnt /srv/my-db");
        await UntilAsync(Beta, "qublk volume move legacy alpha");
        await UntilAsync(Alpha, "findmnt /srv/my-db && touch /srv/my-db/new && sync /srv/my-db/new");
        await Alpha.DoAsync("/etc/qublk/volume-hook start legacy");
    }
}
