using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Services;

/// <summary>Answers requests about services. Each changes the record, which the nodes then follow.</summary>
internal sealed class ServiceOperations(ClusterAccess cluster, ServiceReservations reservations)
{
    private readonly ServiceMoves _moves = new(cluster);

    public void Map(AdminRoutes routes)
    {
        static string NameOf(AdminCall call) => call[PathParameter.ServiceName];
        void MapChange<T>(
            Endpoint<T, ServiceView> endpoint, Func<string, T, CancellationToken, Task> change) =>
            routes.Map(endpoint, (call, request) =>
                ViewAsync(NameOf(call), change(NameOf(call), request, call.Ended), call.Ended));
        void MapPause(Endpoint<Nothing, ServiceView> endpoint, bool isPaused) => routes.Map(endpoint, call =>
            ViewAsync(NameOf(call), PauseAsync(NameOf(call), isPaused, call.Ended), call.Ended));

        routes.Map(ServiceApi.Services, async call => (await cluster.LookAsync(call.Ended)).Services);
        routes.Map(ServiceApi.Service, call => ViewAsync(NameOf(call), Task.CompletedTask, call.Ended));
        routes.Map(ServiceApi.ExplainService, call => ExplainAsync(NameOf(call), call.Ended));
        routes.Map(ServiceApi.CreateService, (call, request) =>
            ViewAsync(request.Name, CreateAsync(request, call.Ended), call.Ended));
        MapChange(ServiceApi.SetService, SetAsync);
        MapChange(ServiceApi.StartService, (name, request, ended) => StartAsync(name, request.Node, ended));
        MapChange(
            ServiceApi.MoveService,
            (name, request, ended) => _moves.MoveAsync(name, request, from: null, ended));
        MapChange(ServiceApi.StopService, (name, request, ended) => StopAsync(name, request.IsForced, ended));
        MapPause(ServiceApi.PauseService, isPaused: true);
        MapPause(ServiceApi.ResumeService, isPaused: false);
        routes.Map(ServiceApi.DeleteService, call => DeleteAsync(NameOf(call), call.Ended));
    }

    public static ServiceRecord ServiceIn(ClusterState state, string name) => state.Service(name) ??
        throw new CommandException(
            ExitCode.NotFound, $"there is no service {name}", "see 'qublk service list'");

    private async Task StopAsync(string name, bool isForced, CancellationToken ended)
    {
        await reservations.ClearAsync(name, ended);
        await _moves.StopAsync(name, isForced, ended);
    }

    private Task CreateAsync(ServiceRequest request, CancellationToken ended) => reservations.StartAsync(
        request.Name, request.Node,
        state =>
        {
            // The same command continues a creation that was interrupted.
            ServiceDefinition definition = ServiceRequest.Plain(request);
            ulong version = state.Service(request.Name) is { ReservedBy: not null } begun &&
                begun.Definition.IsSameAs(definition) ? begun.Version : 0;
            return Accepted(state, new(request.Name, version, definition));
        },
        ended);

    private Task StartAsync(string name, string? node, CancellationToken ended) => reservations.StartAsync(
        name, node,
        state =>
        {
            ServiceRecord service = ServiceIn(state, name);
            if (service.HostIn(state) is not { } host)
            {
                return new(name, service.Version, service.Definition);
            }

            return node is null || NodeIn(state, node).Id == host ? null : throw CommandException.Unchanged(
                $"service {name} is on node {state.Node(host)?.Name}",
                $"to move it: qublk service move {name} {node}");
        },
        ended);

    private async Task SetAsync(string name, ServiceDefinition definition, CancellationToken ended)
    {
        await reservations.ClearAsync(name, ended);
        await cluster.UpdateAsync(
            async state =>
            {
                ServiceRecord service = ServiceIn(state, name);
                if (service.Definition.IsSameAs(definition))
                {
                    return null;
                }

                DefineService define = Accepted(state, new(name, service.Version, definition));
                if (!service.Definition.RunsAs(definition))
                {
                    await new ServiceStarter(cluster, name, definition).CheckAsync(service, state);
                }

                return define;
            },
            default);
    }

    private async Task PauseAsync(string name, bool isPaused, CancellationToken ended)
    {
        if (!isPaused)
        {
            await _moves.RequireDaemonIfPausedAsync(name, stops: false, ended);
        }

        await cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(
                ServiceIn(state, name) is var service && service.IsPaused == isPaused
                ? null : new ChangeService(name, service.Version) { IsPaused = isPaused }),
            default);
    }

    private async Task DeleteAsync(string name, CancellationToken ended)
    {
        await StopAsync(name, isForced: false, ended);
        await cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(
                new DeleteService(name, ServiceIn(state, name).Version)), ended);
    }

    private static DefineService Accepted(ClusterState state, DefineService define)
    {
        if (ClusterMachine.Apply(state, define).Answer is { Status: not CommandStatus.Done } refusal)
        {
            throw AttachmentRules.Refusal(refusal);
        }

        // A host that it has already may have left the cluster since.
        IReadOnlyList<string> known = state.Service(define.Service)?.Definition.Hosts ?? [];
        foreach (string host in define.Definition.Hosts?.Except(known, StringComparer.Ordinal) ?? [])
        {
            _ = DataNodeIn(state, host);
        }

        return define;
    }

    private async Task<ServiceView> ViewAsync(string name, Task change, CancellationToken ended)
    {
        await change;
        ObservedCluster observed = await ObserveAsync(QueryTimeout.Short, ended);
        return observed.ViewOf(ServiceIn(observed.State, name));
    }

    private async Task<ServiceExplanation> ExplainAsync(string name, CancellationToken ended)
    {
        ObservedCluster observed = await ObserveAsync(QueryTimeout.Long, ended);
        ServiceRecord service = ServiceIn(observed.State, name);
        ServiceView view = observed.ViewOf(service);
        IEnumerable<Finding> ofVolumes = service.VolumesIn(observed.State)
            .SelectMany(volume => VolumeExplainer.Explain(observed.FactsOf(volume)))
            .Where(one => one.Severity is Severity.Critical or Severity.Warning ||
                one.Code == FindingCode.ControlActs);
        return new(
            view, [.. ServiceCauses.Of(view).Union(ofVolumes).OrderBy(one => Severity.RankOf(one.Severity))]);
    }

    private async Task<ObservedCluster> ObserveAsync(QueryTimeout timeout, CancellationToken ended)
    {
        (ClusterState state, string? leader) = await cluster.NewestAsync(ended);
        return await cluster.ObserveAsync(state, leader, _ => true, timeout, ended);
    }
}
