using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;

namespace Ublk.Node.Operations;

/// <summary>What the records and the reports say about services.</summary>
internal static class ServiceViews
{
    public static ServiceView Of(ObservedCluster observed, ServiceRecord service, DateTimeOffset now)
    {
        ClusterState state = observed.State;
        uint? host = service.HostIn(state);
        NodeReport? report = observed.ReportOf(host ?? 0);
        ServiceStatus? status = ServiceStatus.OfHost(report?.Services, service);
        return service.Definition.CopyTo(new ServiceView
        {
            Name = service.Name, Volumes = [], IsPaused = service.IsPaused,
            Node = host is { } id ? state.Node(id)?.Name : null,
            State = (host, service.ReservedBy) switch
            {
                (null, null) => ServiceState.Stopped,
                (null, _) => ServiceState.Starting,
                _ => StateOf(service, status?.Stage),
            },
            Problem = (host, report, status) switch
            {
                (null, _, _) when state.Node(service.ReservedBy ?? 0) is { } starter =>
                    $"a command on node {starter.Name} prepares its volumes, or was interrupted",
                (null, _, _) => null,
                (_, null, _) => "that node does not answer",
                (_, _, null) => "that node has not seen the last change of the service yet",
                _ => status.Problem,
            },
            Spares =
            [
                .. state.Nodes.Where(node => node is { IsMember: true, IsWitness: false } && node.Id != host)
                    .Where(service.Definition.Allows)
                    .Select(node => new SpareHost(node.Name, UnfitnessOf(observed, node, service))
                    {
                        IsChecking = observed.ReportOf(node.Id) is { } spare &&
                            ServiceStatus.OfSpare(spare.Services, service) is null ? true : null,
                    }),
            ],
            FailedOn =
            [
                .. service.FailedHostsAt(now.ToUnixTimeMilliseconds())
                    .Select(node => state.Node(node)?.Name).OfType<string>(),
            ],
        });
    }

    private static ServiceState StateOf(ServiceRecord service, ServiceStage? stage) => stage switch
    {
        ServiceStage.Stopping or ServiceStage.Stopped => ServiceState.Stopping,
        ServiceStage.StopFailed => service.Departure is null ? ServiceState.Failed : ServiceState.Stopping,
        not null when service.IsPaused => ServiceState.Paused,
        ServiceStage.Starting => ServiceState.Starting,
        ServiceStage.Running => ServiceState.Running,
        ServiceStage.Failed => ServiceState.Failed,
        _ => ServiceState.Unknown,
    };

    private static string? UnfitnessOf(ObservedCluster observed, NodeRecord node, ServiceRecord service) =>
        observed.ReportOf(node.Id) switch
        {
            null => "does not answer",
            _ when node.Maintenance is not null => "is in maintenance",
            _ when node.Standing != NodeStanding.Active => $"is {ValueWords.Of(node.Standing)}",
            { HasDevices: false } when service.VolumesIn(observed.State)
                .Any(volume => volume.Attachment is { IsDevice: true }) => "has no driver for block devices",
            var report => ServiceStatus.UnfitnessIn(report.Services, service),
        };
}
