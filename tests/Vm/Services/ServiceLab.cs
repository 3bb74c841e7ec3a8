using System.Diagnostics;
using Xunit;

namespace Ublk.Tests.Vm.Services;

/// <summary>Two Debian hosts for a service, and a witness that is its client.</summary>
/// <param name="pages">The pages of the manual that the test types.</param>
public abstract class ServiceLab(params string[] pages) : IDisposable
{
    protected const string Daemon = "$(systemctl show -P MainPID qublk)";
    protected const string Address = "192.0.2.50";

    // Emulated hosts on shared processors stall for seconds. tests/Cluster/Services has the default.
    private const string Silence = "6s";

    private static readonly TimeSpan s_limit = TimeSpan.FromMinutes(4);

    private AddressSentinel? _sentinel;

    private protected InstallLab Lab { get; } = new(pages);

    private protected InstallHost Alpha => Lab.Hosts[0];

    private protected InstallHost Beta => Lab.Hosts[1];

    private protected InstallHost Client => Lab.Hosts[2];

    public void Dispose()
    {
        _sentinel?.Dispose();
        Lab.Dispose();
        GC.SuppressFinalize(this);
    }

    protected static string ShellIn(string directory) => $"cd {directory}; sleep 1d & shell=$!; cd";

    private protected async Task UntilAsync(InstallHost host, string command)
    {
        for (long start = Stopwatch.GetTimestamp(); (await host.TypeAsync(command)).Code != 0;)
        {
            if (Stopwatch.GetElapsedTime(start) > s_limit)
            {
                // Their output goes to the test's log.
                await Task.WhenAll(Lab.Hosts.Select(
                    one => one.TypeAsync("uptime; journalctl --no-pager --lines 150")));
                Assert.Fail($"{host.Name}: '{command}' does not succeed\n" +
                    (await host.TypeAsync("qublk status; qublk events --since 10m")).Output);
            }

            await Task.Delay(TimeSpan.FromSeconds(3));
        }
    }

    /// <param name="install">Installs the package. Its own scripts take minutes in an emulator.</param>
    protected async Task FormClusterAsync(
        string install = "dpkg-deb --fsys-tarfile qublk_*.deb | tar -xC / --keep-directory-symlink && " +
            "modprobe ublk_drv && udevadm control --reload && systemctl enable qublk")
    {
        await Lab.PackageAsync("1.0.0");
        await Lab.BootAsync(
            ["alpha", "beta", "gamma"],
            "postgresql,nfs-kernel-server,lvm2,xfsprogs,nftables,iproute2,network-manager", slowClock: 2);
        await Task.WhenAll(Lab.Hosts.Select(host => host.DoAsync(
            $"export PAGER=cat; {install} && " +
            $"sed -i '1a \"silence\": \"{Silence}\",' /etc/qublk/qublk.json && systemctl restart qublk")));
        await Alpha.DoAsync("qublk node init --address 192.0.2.1");
        string token = await Alpha.DoAsync("qublk token create --uses 2 2>&1 | grep ^qublk-join-");
        await Beta.DoAsync($"qublk node join {token} --address 192.0.2.2");
        await Client.DoAsync($"qublk node join {token} --address 192.0.2.3 --witness");
        _sentinel = new AddressSentinel(Lab.Cable, Address);
    }

    protected Task OnBothAsync(string command) =>
        Task.WhenAll(Alpha.DoAsync(command), Beta.DoAsync(command));

    /// <summary>Forms a cluster, and prepares PostgreSQL for its data in /srv/pg.</summary>
    protected async Task PrepareAsync()
    {
        await FormClusterAsync();
        await OnBothAsync(
            "systemctl stop postgresql@17-main && cd /etc/postgresql/17/main && echo manual >start.conf && " +
            "printf 'host %s app all trust\\n' all replication >>pg_hba.conf && " +
            "printf '%s\\n' \"listen_addresses='*'\" \"data_directory='/srv/pg/data'\" " +
            "wal_sender_timeout=0 >conf.d/own.conf && cd && systemctl daemon-reload");
    }

    /// <summary>Creates the service pg on alpha, and lets the client commit through an address.</summary>
    /// <param name="volumes">The options for its volumes.</param>
    /// <param name="parts">Its other options.</param>
    protected async Task StartAsync(string volumes, string parts, string address = Address)
    {
        await Alpha.DoAsync(
            $"qublk service create pg --node alpha {volumes} && " +
            "cp -a /var/lib/postgresql/17/main /srv/pg/data && " +
            $"qublk service set pg {parts} --check tcp:5432");
        await Client.DoAsync(
            $"export DB='host={address} user=app dbname=postgres connect_timeout=10 tcp_user_timeout=10000 " +
            "keepalives_idle=3 keepalives_interval=2'");
        await Alpha.DoAsync(
            "runuser -u postgres -- psql -q -c 'create user app superuser' " +
            "-c 'create table orders (id uuid default gen_random_uuid())'");
        await StartClientAsync();
        await RunsOnAsync(Alpha);
    }

    protected Task StartClientAsync() => Client.DoAsync(
        @"echo 'insert into orders default values returning id \watch 0.3' >/run/insert; " +
        "systemd-run -q --unit client -E PGPASSWORD -p Restart=always -p StartLimitIntervalSec=0 " +
        "-p RestartSec=2 -p StandardOutput=append:$PWD/committed -p StandardError=journal " +
        "/usr/lib/postgresql/17/bin/psql \"$DB\" -qAt -f /run/insert");

    /// <summary>Checks that no commit is lost, and that no two hosts have answered at the address.</summary>
    protected async Task FinishAsync()
    {
        await Client.DoAsync("systemctl stop client");
        Assert.Equal("", await Client.DoAsync(
            "psql \"$DB\" -At -c 'table orders' | sort | comm -13 - <(sort committed)"));
        Assert.All(_sentinel!.Answers, hosts => Assert.Single(hosts));
        Lab.AssertFinished(hasFenced: true);
    }

    protected void AssertBothHaveHadTheAddress() =>
        Assert.Equal([1, 2], _sentinel!.Answers.Select(hosts => (int)hosts[0]).Distinct().Order());

    /// <summary>Waits until the client commits on that host.</summary>
    private protected async Task RunsOnAsync(InstallHost host)
    {
        await UntilAsync(Client, $"qublk service list | grep -E '^pg +running +{host.Name}'");
        await Client.DoAsync("n=$(wc -l <committed)");
        await UntilAsync(Client, "(($(wc -l <committed) > n + 3))");
    }

    /// <summary>Waits until either host may fail again.</summary>
    protected Task RecoverAsync() => UntilAsync(
        Client, "qublk drill plan >plan; cat plan; grep -q 'starts service pg' plan && " +
            "! qublk volume list | grep -E 'degraded|unavailable'");
}
