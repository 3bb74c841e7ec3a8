using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Operations;
using Ublk.Node.Volumes;

namespace Ublk.Node.Services;

/// <summary>
/// Lets one command at a time start a service. It first reserves the service and its volumes in the metadata,
/// under its node's number. Other commands wait for it at that node. Any thread.
/// </summary>
internal sealed class ServiceReservations(ClusterAccess cluster)
{
    // A command may take minutes. Its node answers sooner, so that the caller notices if that hangs.
    private static readonly TimeSpan s_answerLimit = TimeSpan.FromSeconds(2);

    private readonly SerialQueue _starts = new();

    public void Map(RpcRoutes routes) => routes.Map(NodeRpcs.AwaitReservation, async (request, ended) =>
    {
        Task over = _starts.RunAsync(request.Service, () => Task.CompletedTask);
        await over.WaitAtMostAsync(s_answerLimit, cluster.Time, ended);
        return new ReservationNews(IsHeld: !over.IsCompleted);
    });

    /// <summary>Gives a service a host, or leaves it as it was.</summary>
    /// <param name="wanted">The name of the host; null to choose one.</param>
    /// <param name="define">Returns the service as it is to start; null if nothing is left to do.</param>
    public async Task StartAsync(
        string name, string? wanted, Func<ClusterState, DefineService?> define, CancellationToken ended)
    {
        while (define(await AwaitOthersAsync(name, ended)) is { } service)
        {
            if (await _starts.RunAsync(name, () => TryStartAsync(service, wanted)))
            {
                return;
            }
        }
    }

    /// <summary>Waits for a command that starts a service, or ends the reservation of a lost one.</summary>
    public async Task ClearAsync(string name, CancellationToken ended)
    {
        if ((await AwaitOthersAsync(name, ended)).Service(name) is { ReservedBy: not null } left)
        {
            _ = await cluster.ExecuteAsync(new DefineService(name, left.Version, left.Definition), ended);
        }
    }

    // A reservation that the state still has may be replaced: its command has ended, or its node does not
    // answer. Such a command can start nothing any more, because it names the version that it has reserved.
    private async Task<ClusterState> AwaitOthersAsync(string name, CancellationToken ended)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(ended);
        ulong? awaited = null;
        while (state.Service(name) is { ReservedBy: { } node } reserved && reserved.Version != awaited &&
            state.Node(node) is { IsMember: true })
        {
            await AwaitAtAsync(node, name, ended);
            (awaited, state) = (reserved.Version, await cluster.Metadata.ReadAsync(ended));
        }

        return state;
    }

    private async Task AwaitAtAsync(uint node, string name, CancellationToken ended)
    {
        Task<ReservationNews> asked;
        do
        {
            asked = cluster.AskAsync(node, NodeRpcs.AwaitReservation, new(name), ended);
        }
        while (await ExitCodes.ProblemOfAsync(asked) is null && (await asked).IsHeld);
    }

    // Returns false if another command has come first.
    private async Task<bool> TryStartAsync(DefineService service, string? wanted)
    {
        CommandAnswer reserved = await cluster.Metadata.ExecuteAsync(
            service with { ReservedBy = cluster.Node.Identity.Node }, CancellationToken.None);
        if (reserved.Status != CommandStatus.Done)
        {
            return reserved.Status is CommandStatus.Conflict or CommandStatus.Exists ? false
                : throw AttachmentRules.Refusal(reserved);
        }

        try
        {
            await new ServiceStarter(cluster, service.Service, service.Definition)
                .StartAsync(wanted, reserved.Revision);
            return true;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            ClusterCommand undo = service.Version == 0 ? new DeleteService(service.Service, reserved.Revision)
                : service with { Version = reserved.Revision };
            _ = await ExitCodes.ProblemOfAsync(cluster.ExecuteAsync(undo, CancellationToken.None));
            throw;
        }
    }
}
