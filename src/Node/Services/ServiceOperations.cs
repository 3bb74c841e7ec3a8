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
internal sealed class ServiceOperations(ClusterAccess cluster)
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromSeconds(5);

    public void Map(AdminRoutes routes)
    {
        static string NameOf(AdminCall call) => call[PathParameter.ServiceName];
        void MapChange<T>(
            Endpoint<T, ServiceView> endpoint, Func<string, T, CancellationToken, Task> change) =>
            routes.Map(endpoint, (call, request) =>
                ViewAsync(NameOf(call), change(NameOf(call), request, call.Ended), call.Ended));
        void MapPause(Endpoint<Nothing, ServiceView> endpoint, bool isPaused) => routes.Map(
            endpoint, call => ViewAsync(NameOf(call), PauseAsync(NameOf(call), isPaused), call.Ended));

        routes.Map(ServiceApi.Services, async call => (await cluster.LookAsync(call.Ended)).Services);
        routes.Map(ServiceApi.Service, call => ViewAsync(NameOf(call), Task.CompletedTask, call.Ended));
        routes.Map(ServiceApi.ExplainService, call => ExplainAsync(NameOf(call), call.Ended));
        routes.Map(ServiceApi.CreateService, (call, request) =>
            ViewAsync(request.Name, CreateAsync(request), call.Ended));
        MapChange(ServiceApi.SetService, (name, definition, _) => SetAsync(name, definition));
        MapChange(ServiceApi.StartService, (name, request, _) => StartAsync(name, request.Node));
        MapChange(
            ServiceApi.MoveService, (name, request, ended) => MoveAsync(name, request, from: null, ended));
        MapChange(ServiceApi.StopService, (name, request, ended) => StopAsync(name, request.IsForced, ended));
        MapPause(ServiceApi.PauseService, isPaused: true);
        MapPause(ServiceApi.ResumeService, isPaused: false);
        routes.Map(ServiceApi.DeleteService, call => DeleteAsync(NameOf(call), call.Ended));
    }

    public static ServiceRecord ServiceIn(ClusterState state, string name) => state.Service(name) ??
        throw new CommandException(
            ExitCode.NotFound, $"there is no service {name}", "see 'qublk service list'");

    /// <summary>Returns when another node is the service's host.</summary>
    /// <param name="from">The only node that it is to leave; null for any.</param>
    public async Task MoveAsync(string name, ServiceMove request, uint? from, CancellationToken ended)
    {
        ObservedCluster observed = await cluster.ReadAsync(ended);
        ServiceView view = observed.ViewOf(ServiceIn(observed.State, name));
        uint? host = ServiceIn(observed.State, name).HostIn(observed.State);
        NodeRecord? to = request.Node is null ? null : DataNodeIn(observed.State, request.Node);
        if (host is null && from is null)
        {
            throw CommandException.Unchanged(
                $"service {name} is stopped", $"start it: qublk service start {name}");
        }

        if (host == to?.Id || host != (from ?? host))
        {
            return;
        }

        if (from is not null && view.IsPaused)
        {
            throw new CommandException(
                ExitCode.Busy, $"service {name} is paused, so the cluster does not move it",
                $"move it with 'qublk service move {name}', or end the pause: qublk service resume {name}");
        }

        // The leader checks this too, but only after the service has stopped.
        SpareHost[] spares = [.. view.Spares.Where(one => one.Node == (to?.Name ?? one.Node))];
        if (spares.All(one => one.Problem is not null))
        {
            throw CommandException.Unchanged($"service {name} cannot move: " + string.Join("; ",
                spares.Select(one => $"node {one.Node} {one.Problem}")
                    .DefaultIfEmpty("there is no other node")));
        }

        await DepartAsync(
            name, new() { Node = to?.Id, IsForced = request.IsForced },
            now => now is not null && (to is null ? now != host : now == to.Id), ended);
    }

    /// <summary>Returns when the service has left a silent node, also if it is paused.</summary>
    public Task TakeOverAsync(string name, uint from, uint to, CancellationToken ended) =>
        DepartAsync(name, new() { Node = to }, host => host != from, ended);

    private Task StopAsync(string name, bool isForced, CancellationToken ended) =>
        DepartAsync(name, new() { Stops = true, IsForced = isForced }, host => host is null, ended);

    private async Task DepartAsync(
        string name, ServiceDeparture departure, Func<uint?, bool> isReached, CancellationToken ended)
    {
        bool IsReached(ClusterState state) => isReached(ServiceIn(state, name).HostIn(state));
        await cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(
                ServiceIn(state, name) is var service && IsReached(state) && service.Departure is null ? null
                    : new ChangeService(name, service.Version) { Departure = departure }),
            ended);
        ClusterState now = cluster.Metadata.State;
        while (ServiceIn(now, name).Departure is not null)
        {
            // The read fails if the metadata has lost its leader, without which nothing would happen.
            using var looked = CancellationTokenSource.CreateLinkedTokenSource(ended);
            await cluster.Metadata.ChangedAsync(now.Revision, looked.Token)
                .WaitAtMostAsync(s_lookPause, cluster.Time, ended);
            await looked.CancelAsync();
            now = await cluster.Metadata.ReadAsync(ended);
        }

        if (!IsReached(now))
        {
            ServiceRecord service = ServiceIn(now, name);
            string? host = now.Node(service.HostIn(now) ?? 0)?.Name;
            throw new CommandException(ExitCode.Busy, service.Refusal is { } why
                ? $"service {name} stays on node {host}, which starts it again: {why}"
                : $"service {name} has gone another way meanwhile; see 'qublk service explain {name}'");
        }
    }

    private async Task CreateAsync(ServiceRequest request)
    {
        ClusterState state = await cluster.Metadata.ReadAsync();
        var define = new DefineService(request.Name, Version: 0, ServiceRequest.Plain(request));
        RequireAccepted(state, define);
        if (!await new ServiceStarter(cluster, request.Name, define.Definition)
            .TryStartAsync(state, request.Node, define with { Starts = true }))
        {
            // This refuses the name, unless the other command's service was deleted again.
            await CreateAsync(request);
        }
    }

    private async Task StartAsync(string name, string? node)
    {
        ClusterState state = await cluster.Metadata.ReadAsync();
        ServiceRecord service = ServiceIn(state, name);
        if (service.HostIn(state) is not { } host)
        {
            if (!await new ServiceStarter(cluster, name, service.Definition)
                .TryStartAsync(state, node, new StartService(name, service.Version)))
            {
                await StartAsync(name, node);
            }
        }
        else if (node is not null && NodeIn(state, node).Id != host)
        {
            throw CommandException.Unchanged(
                $"service {name} is on node {state.Node(host)?.Name}",
                $"to move it: qublk service move {name} {node}");
        }
    }

    private Task SetAsync(string name, ServiceDefinition definition) => cluster.UpdateAsync(
        async state =>
        {
            ServiceRecord service = ServiceIn(state, name);
            if (service.Definition.IsSameAs(definition))
            {
                return null;
            }

            var define = new DefineService(name, service.Version, definition);
            RequireAccepted(state, define);
            bool isNewAddress = ServiceRules.ParseAddress(definition.Address)?.Address
                .Equals(ServiceRules.ParseAddress(service.Definition.Address)?.Address) == false;
            await new ServiceStarter(cluster, name, definition)
                .CheckAsync(state.Node(service.HostIn(state) ?? 0), isNewAddress);
            return define;
        },
        default);

    private Task PauseAsync(string name, bool isPaused) => cluster.UpdateAsync(
        state => Task.FromResult<ClusterCommand?>(
            ServiceIn(state, name) is var service && service.IsPaused == isPaused
            ? null : new ChangeService(name, service.Version) { IsPaused = isPaused }),
        default);

    private async Task DeleteAsync(string name, CancellationToken ended)
    {
        await StopAsync(name, isForced: false, ended);
        await cluster.UpdateAsync(
            state => Task.FromResult<ClusterCommand?>(
                new DeleteService(name, ServiceIn(state, name).Version)), ended);
    }

    private static void RequireAccepted(ClusterState state, DefineService define)
    {
        if (ClusterMachine.Apply(state, define).Answer is { Status: not CommandStatus.Done } refusal)
        {
            throw AttachmentRules.Refusal(refusal);
        }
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
