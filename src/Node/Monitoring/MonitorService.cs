using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;
using Ublk.Node.Logging;
using Ublk.Node.Operations;

namespace Ublk.Node.Monitoring;

/// <summary>Answers an operator's requests about load and log levels, and those of other nodes.</summary>
internal sealed class MonitorService
{
    // Read leniently, because the other node may run a newer release.
    private static readonly Rpc<Nothing, LogView> s_log =
        new("v1/log/read", AdminJson.Line.Nothing, AdminJson.Line.LogView);

    private static readonly Rpc<LogChange, LogView> s_logChange =
        new("v1/log/change", AdminJson.Line.LogChange, AdminJson.Line.LogView);

    private readonly ClusterAccess _cluster;
    private readonly LoadService _load;
    private readonly LogLevels _levels;

    /// <summary>Creates the service, and has it answer the questions of other nodes.</summary>
    public MonitorService(ClusterAccess cluster, LoadService load, NodeContext context)
    {
        (_cluster, _load, _levels) = (cluster, load, context.Levels);
        context.Rpcs.Map(s_log, (_, ended) => LogAsync(null, ended));
        context.Rpcs.Map(
            s_logChange, (change, ended) => ChangeLogAsync(null, RequestRules.Checked(change), ended));
    }

    public void Map(AdminRoutes routes)
    {
        routes.Map(ClusterApi.Load, call => LoadAsync(call.Ended));
        routes.Map(NodeApi.Log, call => LogAsync(null, call.Ended));
        routes.Map(NodeApi.ChangeLog, (call, request) => ChangeLogAsync(null, request, call.Ended));
        routes.Map(NodeApi.NodeLog, call => LogAsync(call.Node, call.Ended));
        routes.Map(NodeApi.ChangeNodeLog, (call, request) => ChangeLogAsync(call.Node, request, call.Ended));
    }

    public Task<LoadView> LoadAsync(CancellationToken cancellationToken) => _load.AskAsync(cancellationToken);

    public Task<LogView> LogAsync(string? node, CancellationToken cancellationToken)
    {
        if (node is null)
        {
            return Task.FromResult(new LogView((LogThreshold)_levels.Level, _levels.Until));
        }

        return AskAsync(node, s_log, Nothing.Value, cancellationToken);
    }

    public Task<LogView> ChangeLogAsync(string? node, LogChange change, CancellationToken cancellationToken)
    {
        if (node is not null)
        {
            return AskAsync(node, s_logChange, change, cancellationToken);
        }

        _levels.Set(
            (LogLevel)change.Level, change.ForSeconds is { } seconds ? TimeSpan.FromSeconds(seconds) : null);
        return LogAsync(null, cancellationToken);
    }

    private Task<LogView> AskAsync<TRequest>(
        string node, Rpc<TRequest, LogView> rpc, TRequest peerRequest, CancellationToken cancellationToken) =>
        _cluster.Node.Rpcs.AskAsync(
            ClusterAccess.NodeIn(_cluster.Metadata.State, node), rpc, peerRequest, cancellationToken);
}
