using System.Text.Json.Serialization;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Hosting;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring;

/// <summary>A request for a node's last hour.</summary>
/// <param name="VolumeId">A volume's ID; null for the sum of all.</param>
internal sealed record PeerHistoryRequest(string? VolumeId);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(Nothing))]
[JsonSerializable(typeof(NodeCounters))]
[JsonSerializable(typeof(PeerHistoryRequest))]
[JsonSerializable(typeof(LoadStep[]))]
internal sealed partial class LoadJson : JsonSerializerContext;

/// <summary>Reads the counters of this node, and asks the other nodes for theirs. Any thread.</summary>
internal sealed class LoadService
{
    private static readonly Rpc<Nothing, NodeCounters> s_counters =
        new("v1/load/counters", LoadJson.Default.Nothing, LoadJson.Default.NodeCounters);

    private static readonly Rpc<PeerHistoryRequest, LoadStep[]> s_history =
        new("v1/load/history", LoadJson.Default.PeerHistoryRequest, LoadJson.Default.LoadStepArray);

    private readonly NodeLifecycle _host;
    private readonly ClusterAccess _cluster;
    private readonly TimeProvider _time;
    private readonly Lock _lock = new();
    private readonly LoadHistory _history = new();

    public LoadService(NodeLifecycle host, ClusterAccess cluster, NodeContext context)
    {
        (_host, _cluster, _time) = (host, cluster, context.Time);
        context.Rpcs.Map(s_counters, (_, _) => Task.FromResult(Own()));
        context.Rpcs.Map(s_history, (request, _) =>
        {
            lock (_lock)
            {
                Record();
                return Task.FromResult(_history.Of(request.VolumeId));
            }
        });
    }

    /// <summary>Records this node's history, until the daemon stops.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        while (true)
        {
            DateTimeOffset now = _time.GetUtcNow();

            // A timer rounds down to milliseconds, and must not end before the next step begins.
            TimeSpan left = LoadHistory.StartOf(now) + LoadHistory.Step - now + TimeSpan.FromMilliseconds(10);
            await Task.Delay(left, _time, ending);
            lock (_lock)
            {
                Record();
            }
        }
    }

    /// <summary>This node's counters; none before it belongs to a cluster. Waits for no I/O thread.</summary>
    public NodeCounters Own()
    {
        double seconds = (double)_time.GetTimestamp() / _time.TimestampFrequency;
        return _host.Runtime is not { } node ? new NodeCounters("", seconds, [], []) : new NodeCounters(
            node.Identity.Name, seconds, [.. Readings().Select(reading => reading.Counters)],
            node.Services.Replicas.CountersIn(node.Metadata.State));
    }

    /// <summary>The counters of all nodes that answer within a short time.</summary>
    public async Task<LoadView> AskAsync(CancellationToken cancellationToken)
    {
        (NodeRecord Node, NodeCounters? Counters)[] answers = await _cluster.AskAllAsync(
            s_counters, Nothing.Value, _cluster.StatusTimeout, cancellationToken);

        // A node that is still starting answers without a name.
        return new LoadView(
            [.. answers.Where(one => one.Counters?.Node == one.Node.Name).Select(one => one.Counters!)],
            [.. answers.Where(one => one.Counters?.Node != one.Node.Name).Select(one => one.Node.Name)]);
    }

    /// <summary>The last hour over all nodes that answer, oldest first; idle steps are included.</summary>
    /// <param name="volume">The name of a volume; null for the sum of all.</param>
    public async Task<IReadOnlyList<LoadStep>> HistoryAsync(
        string? volume, CancellationToken cancellationToken)
    {
        string? id = volume is null ? null : ClusterAccess.VolumeIn(_cluster.Metadata.State, volume).Id;
        (NodeRecord Node, LoadStep[]? Steps)[] answers = await _cluster.AskAllAsync(
            s_history, new(id), _cluster.StatusTimeout, cancellationToken);
        return LoadHistory.HourOf(answers.SelectMany(one => one.Steps ?? []), _time.GetUtcNow());
    }

    private void Record() => _history.Add(_time.GetUtcNow(), Readings());

    private IEnumerable<LoadReading> Readings() => (_host.Runtime?.Volumes.All ?? [])
        .Select(one => one.Counters is { } counters ? new LoadReading(one.Id, one, counters) : null)
        .OfType<LoadReading>();
}
