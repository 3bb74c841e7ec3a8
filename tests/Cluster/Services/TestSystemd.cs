using System.Diagnostics;
using Ublk.Testing;
using Xunit;

namespace Ublk.Tests.Cluster.Services;

/// <summary>
/// A real systemd for one node: a user's manager in the node's network namespace, with a control group of
/// its own. Its unit "app" listens on a port, and notes its starts. Needs root.
/// </summary>
internal sealed class TestSystemd(TestNode node) : IAsyncDisposable
{
    public const int Port = 5432;

    private const string AfterDaemon = "qublk-after-daemon.target";

    // The manager refuses to run unless it finds the control groups, and the sign of a system manager.
    // Another test may remove its mount at any moment.
    private const string Boot = """
        echo $$ >"$GROUP/cgroup.procs"
        exec nsenter --net="/proc/$DAEMON/ns/net" unshare --mount --cgroup sh -ec '
            findmnt -rno TARGET | grep "/ublk-cluster-" | tac | while read -r target; do
                umount --lazy "$target" || ! mountpoint -q "$target"
            done
            mount -t cgroup2 none /sys/fs/cgroup
            mount -t tmpfs none /run
            mkdir -p /run/systemd/system
            exec /lib/systemd/systemd --user --unit=basic.target'
        """;

    private readonly string _group = Path.Combine(OwnGroup(), $"qublk-test-{Guid.NewGuid():N}");
    private Process? _manager;

    /// <summary>Precedes the daemon's command, so that it uses this manager and permits its unit.</summary>
    public string[] Variables =>
    [
        "env", $"PATH={Home}:{Environment.GetEnvironmentVariable("PATH")}",
        $"QUBLK_UNIT_DIRECTORY={Units}", "QUBLK_SERVICE_UNITS=app,absent,stack.target,probe,db",
        "QUBLK_SERVICE_MOUNTS=/srv/old",
    ];

    /// <summary>While this file exists, the unit fails to start.</summary>
    public string Broken => Path.Combine(Home, "broken");

    /// <summary>While this file exists, each systemctl waits.</summary>
    public string Held => Path.Combine(Home, "held");

    /// <summary>The file with the arguments of each systemctl that has waited.</summary>
    public string HeldCalls => Path.Combine(Home, "held-calls");

    /// <summary>The directory whose units override the daemon's.</summary>
    public string Etc => Directory.CreateDirectory(Path.Combine(Home, "etc")).FullName;

    /// <summary>When the unit was asked to start.</summary>
    public DateTimeOffset[] Starts =>
    [
        .. File.ReadLines(Path.Combine(Home, "starts"))
            .Select(line => DateTimeOffset.FromUnixTimeMilliseconds(long.Parse(line))),
    ];

    private string Home => $"{node.Log}.systemd";

    private string Units => Path.Combine(Home, "units");

    public async Task StartAsync()
    {
        Assert.SkipUnless(Signals.IsRoot, "control groups and namespaces need root");
        _ = Directory.CreateDirectory(_group);
        _ = Directory.CreateDirectory(Units);
        await File.AppendAllTextAsync(Path.Combine(Home, "starts"), "");
        await AddUnitAsync("basic.target", "[Unit]\n");
        await AddUnitAsync("app.service", $"""
            [Service]
            ExecStartPre=sh -c 'date +%%s%%3N >>{Home}/starts; test ! -e {Broken}'
            ExecStart=nbdkit --foreground --port {Port} null
            TimeoutStopSec=2
            """);

        // The node's daemon runs outside of this manager. This unit only takes its place in the order.
        await AddUnitAsync("qublk.service", "[Service]\nExecStart=sleep 1d\n");
        await AddUnitAsync(
            AfterDaemon, await File.ReadAllTextAsync($"{Checkout.Root}/deploy/systemd/{AfterDaemon}"));
        _ = ShellScript.Write(Path.Combine(Home, "systemctl"), $"""
            if [ -e {Held} ]; then echo "$@" >>{HeldCalls}; fi
            while [ -e {Held} ]; do sleep 0.05; done
            XDG_RUNTIME_DIR={Home} exec /usr/bin/systemctl --user "$@"
            """);
        _manager = new TestProcess("sh", "-ec", $"exec >>{node.Log} 2>&1; {Boot}")
        {
            Variables =
            {
                ["GROUP"] = _group, ["DAEMON"] = $"{node.ProcessId}", ["XDG_RUNTIME_DIR"] = Home,
                ["SYSTEMD_UNIT_PATH"] = $"{Etc}:{Units}", ["SYSTEMD_LOG_TARGET"] = "console",
                ["SYSTEMD_GENERATOR_PATH"] = "/none", ["SYSTEMD_ENVIRONMENT_GENERATOR_PATH"] = "/none",
            },
        }.Start();
        await Wait.UntilAsync(() => IsActiveAsync("basic.target"), () => "systemd does not start");

        // The guard of a service calls systemctl too.
        (await AskAsync("set-environment", Variables[1])).Done();
    }

    public Task AddUnitAsync(string name, string text) =>
        File.WriteAllTextAsync(Path.Combine(Units, name), text);

    /// <summary>Replaces the lines that are added to the unit.</summary>
    public async Task ChangeUnitAsync(string lines)
    {
        DirectoryInfo changes = Directory.CreateDirectory(Path.Combine(Units, "app.service.d"));
        await File.WriteAllTextAsync(Path.Combine(changes.FullName, "test.conf"), $"[Service]\n{lines}\n");
        (await AskAsync("daemon-reload")).Done();
    }

    public Task<Outcome> AskAsync(params string[] words) =>
        new TestProcess([Path.Combine(Home, "systemctl"), .. words]).RunAsync();

    public async Task<bool> IsActiveAsync(string unit) => (await AskAsync("is-active", unit)).Code == 0;

    /// <summary>Kills the manager with all its units.</summary>
    public async ValueTask DisposeAsync()
    {
        if (_manager is null)
        {
            return;
        }

        await File.WriteAllTextAsync(Path.Combine(_group, "cgroup.kill"), "1");
        await Wait.UntilAsync(() => File.ReadAllText(Path.Combine(_group, "cgroup.events"))
            .Contains("populated 0", StringComparison.Ordinal));
        _manager.Dispose();
        _manager = null;
        foreach (string group in Directory.GetDirectories(_group, "*", SearchOption.AllDirectories)
            .Append(_group).OrderDescending(StringComparer.Ordinal))
        {
            Directory.Delete(group);
        }
    }

    private static string OwnGroup() =>
        File.ReadLines("/proc/self/mounts").Select(line => line.Split(' '))
            .First(mount => mount[2] == "cgroup2")[1] +
        File.ReadLines("/proc/self/cgroup")
            .Single(line => line.StartsWith("0::", StringComparison.Ordinal))[3..];
}
