using System.Diagnostics;
using System.Net.Sockets;
using System.Text;
using Ublk.Tests.Cluster.Judge;
using Ublk.Tests.Cluster.Services;

namespace Ublk.Tests.Cluster.Soak;

/// <summary>The service manager of one host: it confines the daemon, and is its watchdog.</summary>
/// <param name="title">The host's name, with its site if that is the second.</param>
internal sealed class Supervisor(string title, TestNode node, ServiceUnit unit) : IAsyncDisposable
{
    private readonly Socket _notices = new(AddressFamily.Unix, SocketType.Dgram, ProtocolType.Unspecified);
    private readonly CancellationTokenSource _ending = new();
    private Task _listening = Task.CompletedTask;
    private volatile Ping? _ping;

    public string Title => title;

    public TestNode Node => node;

    /// <summary>Runs the units of services, on the days that have one.</summary>
    public TestSystemd Systemd { get; } = new(node);

    /// <summary>Whether the daemon has locked its memory, as it does under its unit.</summary>
    public bool HasLockedMemory => !File.ReadLines($"/proc/{node.ProcessId}/status")
        .Single(line => line.StartsWith("VmLck:", StringComparison.Ordinal))
        .EndsWith(" 0 kB", StringComparison.Ordinal);

    private string Address => $"{node.Log}.notify";

    /// <summary>Listens for the daemon's notices. The node's directory must exist.</summary>
    public void Listen()
    {
        _notices.Bind(new UnixDomainSocketEndPoint(Address));
        _listening = Task.Run(ListenAsync);
    }

    /// <summary>Installs a program, which the daemon's next start uses.</summary>
    public void Install(string[] program) => node.Program =
    [
        .. unit.Confinement, "env", $"NOTIFY_SOCKET={Address}",
        $"WATCHDOG_USEC={(long)unit.Watchdog.TotalMicroseconds}", .. node.WithClock(), .. program,
    ];

    /// <summary>What has happened to the daemon that nobody has asked for; null for nothing.</summary>
    public async Task<string?> ProblemAsync(JudgedCluster cluster)
    {
        if (cluster.Away.ContainsKey(node))
        {
            _ping = null;
            return null;
        }

        if (!node.IsRunning)
        {
            int code = await node.EndedAsync();
            return $"it has exited unasked with code {code}, after which its unit would " +
                (unit.Restarts(code) ? "restart it" : "leave it down");
        }

        return _ping is { } last && last.Process == node.ProcessId &&
            Stopwatch.GetElapsedTime(last.At) > unit.Watchdog
            ? $"its watchdog has heard nothing for {unit.Watchdog.TotalSeconds} s, and would kill it" : null;
    }

    public async ValueTask DisposeAsync()
    {
        await Systemd.DisposeAsync();
        await _ending.CancelAsync();
        await _listening.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _notices.Dispose();
        _ending.Dispose();
    }

    private async Task ListenAsync()
    {
        byte[] bytes = new byte[4096];
        while (true)
        {
            int length = await _notices.ReceiveAsync(bytes, _ending.Token);
            if (Encoding.UTF8.GetString(bytes, 0, length) is "READY=1" or "WATCHDOG=1")
            {
                _ping = new Ping(node.ProcessId, Stopwatch.GetTimestamp());
            }
        }
    }

    private sealed record Ping(int Process, long At);
}
