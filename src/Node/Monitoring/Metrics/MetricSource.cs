using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring.Metrics;

/// <summary>Reads the series that this node exports, to Prometheus and over OTLP alike. Any thread.</summary>
internal sealed class MetricSource
{
    private readonly MonitoringContext _services;
    private readonly LastSuccessStore _successes;
    private readonly CachedQuery<IReadOnlyList<Sample>> _reading;
    private readonly SyncTotal _syncs = new();

    /// <summary>Creates the source, and sets the handler for other nodes' news of successes.</summary>
    public MetricSource(MonitoringContext services)
    {
        _services = services;
        _successes = new LastSuccessStore(services.Settings.Data);
        _reading = new(TakeAsync, TimeSpan.FromMilliseconds(500), services.Context.Time);
        services.Context.Rpcs.MapOrder(LastSuccessStore.Rpc, news =>
            Task.Run(() => _successes.Add(news, services.Host.Required.Metadata.State)));
    }

    /// <summary>Every series that exists now.</summary>
    public Task<IReadOnlyList<Sample>> ReadAsync(CancellationToken cancellationToken) =>
        _reading.Join().Reading.WaitAsync(cancellationToken);

    private async Task<IReadOnlyList<Sample>> TakeAsync()
    {
        var build = new Sample(MetricCatalog.Build, [ProgramVersion.Text], 1);
        if (_services.Host.Runtime is not { } node)
        {
            return [build];
        }

        // Only the leader asks the others, so that the cost grows with the nodes and not with their square.
        (ClusterState state, string? leader) = (node.Metadata.State, node.Metadata.Leader);
        bool leads = leader == node.Metadata.Address;
        bool speaksForAll = leads || leader is null;
        ObservedCluster observed = await _services.Operations.Cluster.ObserveAsync(
            state, leader, asked => speaksForAll || asked.Id == node.Identity.Node, QueryTimeout.Short,
            CancellationToken.None);
        NodeCounters counters = _services.Load.Own();
        string[] self = [node.Identity.Name];
        return
        [
            build,
            new(MetricCatalog.HasLeader, self, leader is null ? 0 : 1),
            new(MetricCatalog.IsLeader, self, leads ? 1 : 0),
            new(MetricCatalog.CertificateExpiry, self, node.Credentials.Life.EndsAt.ToUnixTimeSeconds()),
            new(MetricCatalog.FailoverDuration, [], 0, node.Control.Failovers.Durations),
            new(MetricCatalog.DiskSyncDuration, self, 0, _syncs.With(counters.Replicas)),
            new(MetricCatalog.GcPauses, self, GC.GetTotalPauseDuration().TotalSeconds),
            new(MetricCatalog.GcCollections, self, GC.CollectionCount(0)),
            .. node.Services.Loops.BusyNs.Select(
                (busyNs, loop) => new Sample(MetricCatalog.LoopBusy, [.. self, $"{loop}"], busyNs / 1e9)),
            .. NodeSamples.OfDisk(self, observed.ReportOf(node.Identity.Node)),
            .. NodeSamples.OfImages(self[0], observed.ReportOf(node.Identity.Node), state),
            .. NodeSamples.OfSuccesses(_successes.Known, state, node.Identity.Node),
            .. counters.Volumes.SelectMany(NodeSamples.OfRequests),
            .. speaksForAll ? ClusterSamples.Of(observed) : [],
        ];
    }
}
