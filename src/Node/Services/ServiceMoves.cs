using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using static Ublk.Node.Operations.ClusterAccess;
using static Ublk.Node.Services.ServiceOperations;

namespace Ublk.Node.Services;

/// <summary>Records that a service is to leave its host, and waits until it has.</summary>
internal sealed class ServiceMoves(ClusterAccess cluster)
{
    private static readonly TimeSpan s_lookPause = TimeSpan.FromSeconds(5);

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

        if (to is not null)
        {
            ServiceStarter.RequireAllowed(name, view, to);
        }

        // The leader checks this too, but only after the service has stopped.
        SpareHost[] spares = [.. view.Spares.Where(one => one.Node == (to?.Name ?? one.Node))];
        if (spares.All(one => one.Problem is not null))
        {
            throw CommandException.Unchanged($"service {name} cannot move: " + string.Join("; ",
                spares.Select(one => $"node {one.Node} {one.Problem}")
                    .DefaultIfEmpty(ServiceCauses.WhyAlone(view))));
        }

        if (!request.IsForced)
        {
            await RequireDaemonIfPausedAsync(name, stops: false, ended);
        }

        await DepartAsync(
            name, new() { Node = to?.Id, IsForced = request.IsForced },
            now => now is not null && (to is null ? now != host : now == to.Id), ended);
    }

    /// <summary>Returns when the service has left a silent node, also if it is paused.</summary>
    public Task TakeOverAsync(string name, uint from, uint to, CancellationToken ended) =>
        DepartAsync(name, new() { Node = to }, host => host != from, ended);

    public async Task StopAsync(string name, bool isForced, CancellationToken ended)
    {
        if (!isForced)
        {
            await RequireDaemonIfPausedAsync(name, stops: true, ended);
        }

        await DepartAsync(name, new() { Stops = true, IsForced = isForced }, host => host is null, ended);
    }

    /// <summary>Paused units outlast their daemon, so they might run beside the next host's.</summary>
    /// <param name="stops">Whether the service is to stop, and not to move.</param>
    public async Task RequireDaemonIfPausedAsync(string name, bool stops, CancellationToken ended)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(ended);
        if (ServiceIn(state, name) is not { IsPaused: true, Definition.Units: [_, ..] } service ||
            state.Node(service.HostIn(state) ?? 0) is not { IsMember: true } host)
        {
            return;
        }

        ObservedCluster observed = await cluster.ObserveAsync(
            state, cluster.Metadata.Leader, node => node.Id == host.Id, QueryTimeout.Long, ended);
        if (observed.ReportOf(host.Id) is null)
        {
            throw CommandException.Unchanged(
                $"service {name} is paused, and node {host.Name} does not answer, so its units may still " +
                "run there",
                "start the daemon there; or, if they have stopped: " +
                (stops ? $"qublk service stop {name} --force" : $"qublk service move {name} --force"));
        }
    }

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
}
