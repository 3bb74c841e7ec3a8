using Microsoft.Extensions.Logging.Abstractions;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Access;
using Ublk.Node.Audit;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;
using Ublk.Node.Peers;
using Ublk.Testing;
using Ublk.Tests.Unit.Replication.Crash;
using Xunit;

namespace Ublk.Tests.Unit.Identity;

/// <summary>
/// Complete nodes in this process, connected by sockets and TLS, with a date that the test controls.
/// </summary>
internal sealed class CalendarCluster : IAsyncDisposable
{
    private static readonly TimeSpan s_pause = TimeSpan.FromMilliseconds(100);
    private static int s_count;

    private readonly string _root = CrashFiles.NewDirectory();
    private readonly List<CalendarNode> _nodes = [];
    private readonly string _network =
        $"127.{192 + Environment.ProcessId % 62}.{Interlocked.Increment(ref s_count)}";

    /// <summary>A little less than the time in which a certificate has to be renewed.</summary>
    public static TimeSpan Month { get; } = TimeSpan.FromDays(29);

    /// <summary>The base clock of all nodes.</summary>
    public OffsetClock Clock { get; } = new();

    /// <summary>All nodes ever created.</summary>
    public IReadOnlyList<CalendarNode> Nodes => _nodes;

    /// <summary>Creates a cluster.</summary>
    /// <param name="count">Number of nodes.</param>
    public static async Task<CalendarCluster> OfAsync(int count)
    {
        var cluster = new CalendarCluster();
        await cluster.NewNode().BeginAsync(token: null);
        while (cluster.Nodes.Count < count)
        {
            await cluster.NewNode().BeginAsync(await cluster.TokenAsync());
        }

        // A test may switch off any node, so each must know all voters by then.
        await Wait.UntilAsync(
            () => cluster.Nodes.All(node => node.Runtime.Metadata.Voters.Count == (count < 3 ? 1 : 3)));
        return cluster;
    }

    /// <summary>A node that belongs to no cluster yet.</summary>
    public CalendarNode NewNode()
    {
        string name = ((char)('a' + _nodes.Count)).ToString();
        var node = new CalendarNode(
            name, $"{_network}.{_nodes.Count + 1}", Path.Combine(_root, name), new OffsetClock(Clock));
        _nodes.Add(node);
        return node;
    }

    /// <summary>A join token from the first running node.</summary>
    public async Task<string> TokenAsync() => (await new TokenService(
        _nodes.First(node => node.IsAtWork).Operations.Cluster, Clock)
        .CreateTokenAsync(new TokenRequest(), CancellationToken.None)).Token!;

    /// <summary>The authorities, as the first node that is on knows them.</summary>
    public string Authority =>
        _nodes.First(node => node.IsAtWork).Runtime.Metadata.State.Authority!.CertificatePem;

    /// <summary>
    /// Time passes, at most a month at once, and nodes that are on do what is due.
    /// </summary>
    public async Task PassAsync(TimeSpan time)
    {
        for (TimeSpan left = time; left >= TimeSpan.Zero; left -= Month)
        {
            TimeSpan step = left < Month ? left : Month;
            Clock.Offset += step;
            await Task.WhenAll(_nodes.Where(node => node.IsAtWork)
                .Select(node => node.Runtime.Certificates.LookAsync(step, CancellationToken.None)));
        }
    }

    public static Task<NodeReport> ReportAsync(PeerHttp way, string name) =>
        new PeerRpcClient(new RpcRoutes(), ownNumber: 0, _ => way, TimeProvider.System).AskAsync(
            new NodeRecord { Id = 1, Name = name, Address = "", Keys = [], Version = 1 }, NodeRpcs.Report,
            null, CancellationToken.None);

    /// <summary>Asserts that all running nodes reach each other over new connections.</summary>
    public async Task AllAnswerAsync()
    {
        CalendarNode[] there = [.. _nodes.Where(node => node.IsAtWork)];
        foreach (CalendarNode asked in there)
        {
            using var peers = new PeerClients(asked.Runtime.Credentials, asked.Runtime.Addresses);
            foreach (CalendarNode other in there.Where(node => node != asked))
            {
                NodeReport report = await ReportAsync(peers.To(other.Address), other.Name);
                Assert.True(report.CertificateExpiresAt > Clock.GetUtcNow());
            }
        }
    }

    /// <summary>Waits until all running nodes reach each other.</summary>
    public async Task SettleAsync()
    {
        long start = Clock.GetTimestamp();
        while (true)
        {
            try
            {
                await AllAnswerAsync();
                return;
            }
            catch (CommandException) when (Clock.GetElapsedTime(start) < Wait.Limit)
            {
                await Task.Delay(s_pause);
            }
        }
    }

    public async ValueTask DisposeAsync()
    {
        foreach (CalendarNode node in _nodes)
        {
            await node.StopAsync();
        }

        Directory.Delete(_root, recursive: true);
    }
}

/// <summary>A node, switched on or off.</summary>
/// <param name="ip">Its IP address, which no other test has.</param>
/// <param name="root">Where its files are.</param>
/// <param name="clock">Its own clock.</param>
internal sealed class CalendarNode(string name, string ip, string root, OffsetClock clock)
{
    private NodeDirectory? _directory;
    private NodeLifecycle? _host;
    private ClusterOperations? _operations;

    public string Name => name;

    public string Address => $"{ip}:{NodePorts.Default}";

    /// <summary>The node's data directory.</summary>
    public string Data { get; } = Path.Combine(root, "data");

    /// <summary>Its own clock.</summary>
    public OffsetClock Clock => clock;

    public bool IsAtWork => _host?.Runtime is not null;

    public RpcRoutes Rpcs => _host!.Context.Rpcs;

    public RunningNode Runtime => _host!.Required;

    /// <summary>What an operator can do there.</summary>
    public ClusterOperations Operations => _operations ?? throw new InvalidOperationException("it is off");

    /// <summary>Switches it on.</summary>
    public async Task StartAsync()
    {
        _directory = NodeDirectory.Open(Data);
        var events = new RecentEvents(clock);
        _host = new NodeLifecycle(_directory, Settings(), new NodeContext(
            NullLoggerFactory.Instance, events, new AuditLog(Data, new AuditLimits(), clock),
            clock, _ => { }));
        _operations = new ClusterOperations(_host, events, clock);
        await _host.StartAsync();
    }

    /// <summary>Switches it on, and makes a cluster of it, or has it join one.</summary>
    /// <param name="token">The join token; null to create a cluster.</param>
    public async Task BeginAsync(string? token)
    {
        if (_host is null)
        {
            await StartAsync();
        }

        await _host!.BeginAsync(
            new NodeRequest { Name = name, Address = Address, Token = token }, CancellationToken.None);
    }

    /// <summary>Switches it off.</summary>
    public async Task StopAsync()
    {
        if (_host is { } host)
        {
            _host = null;
            await host.StopAsync();
            _directory!.Dispose();
        }
    }

    private NodeSettings Settings() => NodeSettings.Read(
        null, new Dictionary<string, string?>(StringComparer.Ordinal)
        {
            ["data"] = Data, ["run"] = Path.Combine(root, "run"), ["listen"] = ip, ["loops"] = "1",
        });
}
