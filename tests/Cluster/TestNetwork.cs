using System.Globalization;
using Ublk.Testing.Network;

namespace Ublk.Tests.Cluster;

/// <summary>
/// A network namespace for each node, and one more with a switch that joins them. A node's link can be cut or
/// degraded. Needs root.
/// </summary>
internal sealed class TestNetwork : IDisposable
{
    private static int s_count;

    private readonly string _prefix = $"qublk-c{Environment.ProcessId}-{Interlocked.Increment(ref s_count)}";
    private readonly List<NetworkNamespace> _made = []; // The switch, then the nodes.
    private readonly BadLine?[] _lines;
    private readonly NetworkNamespace _switch;
    private readonly int _site;

    /// <summary>Creates the network.</summary>
    /// <param name="site">Networks that are to be joined need different numbers.</param>
    public TestNetwork(int nodes, int site = 0)
    {
        _site = site;
        _lines = new BadLine?[nodes];
        try
        {
            _switch = Make("switch");
            AddBridge("switch");
            for (int i = 0; i < nodes; i++)
            {
                NetworkNamespace space = Make($"{i}");
                _switch.Connect($"to{i}", space, "wire");
                Attach($"to{i}", "switch");
                space.Configure("addr", "add", $"{AddressOf(i)}/24", "dev", "wire");
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    /// <summary>The namespace of a node.</summary>
    public NetworkNamespace SpaceOf(int node) => _made[node + 1];

    /// <summary>Address of a node there.</summary>
    public string AddressOf(int node) => $"10.98.0.{(10 * _site) + node + 1}";

    /// <summary>Silently cuts a node's link, or restores it without faults.</summary>
    public void Plug(int node, bool isIn)
    {
        if (_lines[node] is { } line)
        {
            line.Dispose();
            _lines[node] = null;
            _switch.Configure("link", "del", "dev", $"side{node}");
        }

        if (isIn)
        {
            Attach($"to{node}", "switch");
        }
        else
        {
            _switch.Configure("link", "set", "dev", $"to{node}", "nomaster");
        }
    }

    /// <summary>Silently cuts the way between two nodes, or restores it. Both reach all others.</summary>
    public void Link(int one, int other, bool isUp)
    {
        // Frames for a hardware address that nobody has are dropped without an error.
        const string Nobody = "02:00:00:00:00:00";
        foreach ((int from, int to) in (ReadOnlySpan<(int, int)>)[(one, other), (other, one)])
        {
            SpaceOf(from).Configure(isUp ? ["neigh", "del", AddressOf(to), "dev", "wire"]
                : ["neigh", "replace", AddressOf(to), "dev", "wire", "lladdr", Nobody, "nud", "permanent"]);
        }
    }

    /// <summary>Lets a firewall drop what one node sends to the ports of another, but no replies.</summary>
    public Task BlockCallsAsync(int from, int to) =>
        DropInputAsync(to, $"ip saddr {AddressOf(from)} tcp dport 7450-7452");

    /// <summary>Lets a node's firewall drop the packets that match a rule of nft.</summary>
    public Task DropInputAsync(int node, string match) => Qublk.ToolAsync(
        "nsenter", $"--net=/run/netns/{SpaceOf(node).Name}", "nft",
        "add table ip test; add chain ip test in { type filter hook input priority 0; }; " +
        $"add rule ip test in {match} drop");

    public Task AcceptInputAsync(int node) => Qublk.ToolAsync(
        "nsenter", $"--net=/run/netns/{SpaceOf(node).Name}", "nft", "delete table ip test");

    /// <summary>Forbids or allows a node's own questions. It still replies, and reaches replicas.</summary>
    public void BlockQuestions(int node, bool isBlocked) => SpaceOf(node).Configure(
        "rule", isBlocked ? "add" : "del", "iif", "lo", "ipproto", "tcp", "dport", "7451-7452", "prohibit");

    /// <summary>Limits what a node receives to a rate of tc, such as 20mbit.</summary>
    public Task LimitAsync(int node, string rate) => Qublk.ToolAsync(
        "tc", "-n", _switch.Name, "qdisc", "add", "dev", $"to{node}", "root", "tbf", "rate", rate,
        "burst", "64k", "latency", "20ms");

    /// <summary>The same for what a node sends.</summary>
    public Task LimitSendingAsync(int node, string rate) => Qublk.ToolAsync(
        "tc", "-n", SpaceOf(node).Name, "qdisc", "add", "dev", "wire", "root", "tbf", "rate", rate,
        "burst", "64k", "latency", "20ms");

    /// <summary>The bytes that a node has sent so far.</summary>
    public async Task<long> SentBytesAsync(int node)
    {
        const string Counter = "/sys/class/net/wire/statistics/tx_bytes";
        var read = await Qublk.ToolAsync("ip", "netns", "exec", SpaceOf(node).Name, "cat", Counter);
        return long.Parse(read.Output, CultureInfo.InvariantCulture);
    }

    /// <summary>Degrades a node's link until it is restored.</summary>
    /// <param name="node">Index of the node.</param>
    /// <param name="from">Faults of outgoing traffic.</param>
    /// <param name="to">Faults of incoming traffic.</param>
    public void Spoil(int node, LineFaults from, LineFaults to)
    {
        Plug(node, isIn: false);
        var near = new TapDevice(_switch, $"near{node}");
        var far = new TapDevice(_switch, $"far{node}");
        _lines[node] = new BadLine(near, far, from, to, seed: node);
        AddBridge($"side{node}");
        Attach($"to{node}", $"side{node}");
        Attach($"near{node}", $"side{node}");
        Attach($"far{node}", "switch");
    }

    /// <summary>Joins this network to another by a line, which the caller disposes.</summary>
    public BadLine Join(TestNetwork other, LineFaults faults)
    {
        string name = $"site{Interlocked.Increment(ref s_count)}";
        var line = new BadLine(new(_switch, name), new(other._switch, name), faults, faults, seed: 1);
        Attach(name, "switch");
        other.Attach(name, "switch");
        return line;
    }

    public void Dispose()
    {
        Array.ForEach(_lines, line => line?.Dispose());
        _made.ForEach(space => space.Dispose());
    }

    private NetworkNamespace Make(string name)
    {
        var space = new NetworkNamespace($"{_prefix}-{name}");
        _made.Add(space);
        return space;
    }

    private void AddBridge(string name)
    {
        _switch.Configure("link", "add", name, "type", "bridge", "stp_state", "0");
        _switch.Configure("link", "set", "dev", name, "up");
    }

    private void Attach(string device, string bridge) =>
        _switch.Configure("link", "set", "dev", device, "master", bridge);
}
