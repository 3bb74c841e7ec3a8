using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Client;
using Ublk.ControlPlane.Contracts;
using Ublk.Csi.Daemons;
using Ublk.Csi.Kubernetes;
using Ublk.Testing;
using Xunit;
using static Ublk.Tests.Cluster.Snapshots.AdminRequests;

namespace Ublk.Tests.Cluster.Containers;

/// <summary>Real daemons form a cluster as in the chart's pods, beginning with an empty Secret.</summary>
public sealed class FormationTests : IAsyncDisposable, ILogger
{
    private const string Registered = "'labels': {'qublk.csi/node': 'alpha'}";
    private const string Selected = "'labels': {'qublk.csi/selected': 'true'}";

    private readonly FakeApiServer _api = new();
    private readonly CancellationTokenSource _ending = new();
    private readonly ConcurrentQueue<string> _said = new();
    private readonly List<Task> _pods = [];
    private KubeClient? _client;

    [Theory]
    [InlineData(Registered, "False")]
    [InlineData(Selected, "True")]
    public Task AnEmptiedSecretBeginsNoSecondCluster(string labels, string isReady) =>
        RunAsync(nodes: 2, strangers: 1, async cluster =>
        {
            AddNode("alpha", labels, isReady);
            AddNode("beta", Selected);
            StartPod(cluster.Beta);
            await Wait.UntilAsync(() => cluster.Beta.IsNodes || HasSaid("may be one already on alpha"));
            Assert.False(cluster.Beta.IsNodes);

            StartPod(cluster.Alpha);
            await UntilAsync(cluster.Alpha, view => view.Nodes.Count == 2);
        });

    [Fact]
    public Task NodesThatWereErasedFormOneNewCluster() => RunAsync(nodes: 2, strangers: 2, async cluster =>
    {
        AddNode("alpha", Registered);
        AddNode("beta", Selected);
        AddNode("off", Selected, isReady: "False");
        _api.Add(KubeKind.Secrets, """
            {'metadata': {'name': 'qublk-cluster', 'namespace': 'qublk'}, 'data': {'founder': 'Z29uZQ=='}}
            """);
        StartPod(cluster.Alpha);
        StartPod(cluster.Beta);
        await UntilAsync(cluster.Alpha, view => view.Nodes.Count == 2);
    });

    [Fact]
    public Task ANodeThatKarpenterDeletesByForceHandsItsReplicaOver() =>
        RunAsync(nodes: 2, strangers: 0, async cluster =>
        {
            (TestNode alpha, TestNode beta) = (cluster.Alpha, cluster.Beta);
            await alpha.ServeAsync(new VolumeRequest { Name = "db", SizeBytes = Mebibyte, Nodes = ["beta"] });
            byte[] bytes = await alpha.FillAsync("db", 1, seed: 1);
            AddNode("beta", "'ownerReferences': [{'kind': 'NodeClaim', 'name': 'machine'}]");
            _api.Add(KubeKind.NodeClaims, """
                {'metadata': {'name': 'machine'},
                 'spec': {'expireAfter': '720h', 'terminationGracePeriod': '24h'}}
                """);
            StartPod(beta);
            await UntilAsync(alpha, view => view.Nodes.Single(one => one.Name == "beta").AllDisks() is []);
            Assert.True(_api.HasReceived("no terminationGracePeriod"));
            Assert.NotEqual(
                0, (await alpha.AskAsync("volume", "create", "new", "--size", "1M", "--node", "beta")).Code);
            await alpha.DoAsync("volume", "detach", "db", "--force", "--yes");
            AreSame(bytes, await alpha.BytesAsync("db"));
        });

    public async ValueTask DisposeAsync()
    {
        await _api.DisposeAsync();
        _client?.Dispose();
        _ending.Dispose();
    }

    IDisposable? ILogger.BeginScope<TState>(TState state) => null;

    bool ILogger.IsEnabled(LogLevel logLevel) => true;

    void ILogger.Log<TState>(
        LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) => _said.Enqueue(formatter(state, exception));

    private bool HasSaid(string text) => _said.Any(line => line.Contains(text, StringComparison.Ordinal));

    private async Task UntilAsync(TestNode node, Func<ClusterView, bool> isSo)
    {
        using AdminClient daemon = node.Client();
        await Wait.UntilAsync(
            async () => isSo(await daemon.CallAsync(ClusterApi.Status, _ending.Token)),
            () => string.Join('\n', _said));
    }

    private void AddNode(string name, string metadata, string isReady = "True") =>
        _api.Add(KubeKind.Nodes, $$$"""
            {'metadata': {'name': '{{{name}}}', {{{metadata}}} },
             'status': {'conditions': [{'type': 'Ready', 'status': '{{{isReady}}}'}]}}
            """);

    private void StartPod(TestNode node) => _pods.Add(RunPodAsync(node));

    private async Task RunPodAsync(TestNode node)
    {
        var formation = new ClusterFormation("qublk-cluster", node.Name, node.Address, "zone");
        using AdminClient daemon = node.Client();
        await using var storage =
            new PodStorage(new(), null, formation.GuardName, daemon, _client!, this, TimeProvider.System);
        await formation.RunAsync(daemon, _client!, storage, this, TimeProvider.System, _ending.Token);
    }

    private async Task RunAsync(int nodes, int strangers, Func<TestCluster, Task> test)
    {
        _api.Add(KubeKind.Secrets, "{'metadata': {'name': 'qublk-cluster', 'namespace': 'qublk'}}");
        _client = await _api.StartAsync();
        await using TestCluster cluster = strangers == nodes
            ? await TestCluster.PrepareAsync(nodes) : await TestCluster.StartAsync(nodes, strangers);
        try
        {
            await cluster.GuardAsync(() => test(cluster));
        }
        finally
        {
            await _ending.CancelAsync();
            await Task.WhenAll(_pods).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }
}
