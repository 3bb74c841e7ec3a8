using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Plans upgrades, and begins and ends the maintenance of nodes.</summary>
internal sealed class UpgradeService(
    ClusterAccess cluster, ClusterService status, JobRegistry jobs, TimeProvider time)
{
    private readonly StopSurvey _survey = new(cluster, time);

    public void Map(AdminRoutes routes)
    {
        routes.Map(NodeApi.PlanUpgrade, call => PlanUpgradeAsync(call.Ended));
        routes.Map(NodeApi.MaintainNode, (call, request) => MaintainAsync(call.Node, request, call.Ended));
        routes.Map(NodeApi.EndMaintenance, call => EndMaintenanceAsync(call.Node, call.Ended));
    }

    public async Task<UpgradeView> PlanUpgradeAsync(CancellationToken cancellationToken)
    {
        (ClusterState state, string? leader) = await cluster.NewestAsync(cancellationToken);
        ObservedCluster now = await _survey.TakeAsync(state, leader, cancellationToken);
        WhatIfView losses = NodeLossForecast.Of(
            now, without: null,
            lost => now.ForecastWithout(lost, now.CurrentState, cluster.Node.Control.Options));

        // A replaced node has no daemon any more.
        ClusterView view = status.ViewOf(now) with
        {
            Nodes = [.. now.Nodes.Where(node => state.Node(node.Id)!.IsMember)],
        };
        return new UpgradePlanner(view, now.Situations(), losses).Plan();
    }

    public async Task<JobView> MaintainAsync(
        string node, MaintenanceRequest request, CancellationToken cancellationToken)
    {
        Stop[] stops = [];
        await cluster.UpdateAsync(
            async state =>
            {
                NodeRecord record = NodeIn(state, node);
                stops = await StopsWithoutAsync(state, record, cancellationToken);
                return MaintenanceOf(state, record, request.IsForced ? [] : stops);
            },
            cancellationToken);
        ClusterState begun = cluster.Metadata.State;
        JobRecord job = MaintenanceJob.Of(
            begun, NodeIn(begun, node), [.. stops.Select(stop => stop.Volume?.Volume).OfType<string>()]);
        return await jobs.BeginAsync(job with { ChecksStop = !request.IsForced }, cancellationToken);
    }

    public async Task<NodeView> EndMaintenanceAsync(string node, CancellationToken cancellationToken)
    {
        await cluster.UpdateNodeAsync(
            node, now => now.Maintenance is null ? null : new EndMaintenance(now.Id), cancellationToken);
        return await cluster.NodeAsync(node, cancellationToken);
    }

    // Checks a repeated request too: a script stops the node as soon as the command succeeds.
    private async Task<Stop[]> StopsWithoutAsync(
        ClusterState state, NodeRecord node, CancellationToken cancellationToken)
    {
        ObservedCluster now = await _survey.TakeAsync(state, cluster.Metadata.Leader, cancellationToken);
        return now.StopsWithout(node);
    }

    private BeginMaintenance MaintenanceOf(ClusterState state, NodeRecord node, Stop[] stops) =>
        stops.Length == 0
            ? new BeginMaintenance(
                node.Id, time.GetUtcNow().ToUnixTimeMilliseconds(),
                [.. state.Nodes.Where(one => one.Maintenance is not null).Select(one => one.Id)])
            : throw new CommandException(ExitCode.Busy,
                $"nothing was changed: without node {node.Name}, " +
                $"{string.Join("; ", stops.Select(stop => stop.Obstacle.Text))}. To accept that: " +
                $"qublk node maintain {node.Name} --force");
}
