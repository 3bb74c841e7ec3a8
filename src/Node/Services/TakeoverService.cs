using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Operations;
using Ublk.Uring;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Services;

/// <summary>Takes over all volumes and services of a dead host, each as its own command would.</summary>
internal sealed class TakeoverService(
    ClusterAccess cluster, AttachmentService attachments, ServiceMoves services)
{
    // Each takeover waits about 2 s for the old writer's lease, so many run together.
    private const int MostAtOnce = 32;

    private static readonly TimeSpan s_lookPause = TimeSpan.FromMilliseconds(500);

    // Longer than a new leader needs to find a node silent, also one that has announced a restart.
    private static readonly TimeSpan s_silenceLimit = TimeSpan.FromSeconds(15);

    public void Map(AdminRoutes routes) =>
        routes.Map(NodeApi.TakeOverNode, (call, request) => TakeOverAsync(call.Node, request, call.Ended));

    private async Task<TakeoverView> TakeOverAsync(
        string name, TakeoverRequest request, CancellationToken ended)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(ended);
        NodeRecord from = NodeIn(state, name);
        NodeRecord? to = request.To is null ? null : DataNodeIn(state, request.To);
        if (to == from)
        {
            throw new CommandException(
                ExitCode.Usage, $"node {name} cannot take over from itself", "name another node, or none");
        }

        ObservedCluster observed = await RequireSilentAsync(from, ended);
        TakeoverView plan = new TakeoverPlan(observed, from, to, cluster.Node.Control.Options).View();
        if (request.IsPlan)
        {
            return plan;
        }

        Task<TakeoverPart[]> moved = RunAsync(plan.Services, part => MoveAsync(part, from, ended));
        Task<TakeoverPart[]> attached = RunAsync(plan.Volumes, part => AttachAsync(part, from, ended));
        _ = await Task.WhenAll(moved, attached);
        return new TakeoverView(name, await moved, await attached);
    }

    // Both return the next host, which a failover or another operator may have chosen meanwhile.
    private async Task<uint?> MoveAsync(TakeoverPart part, NodeRecord from, CancellationToken ended)
    {
        await services.TakeOverAsync(part.Name, from.Id, NodeIn(cluster.Metadata.State, part.To!).Id, ended);
        ClusterState state = cluster.Metadata.State;
        return state.Service(part.Name)?.HostIn(state);
    }

    private async Task<uint?> AttachAsync(TakeoverPart part, NodeRecord from, CancellationToken ended)
    {
        try
        {
            _ = await attachments.AttachAsync(
                part.Name, new AttachRequest { Node = part.To, TakesOver = true, Holder = from.Name }, ended);
            return NodeIn(cluster.Metadata.State, part.To!).Id;
        }
        catch (CommandException refusal) when (refusal.Reason == Reasons.OtherHolder)
        {
            uint? host = (await cluster.ReadVolumeAsync(part.Name, ended)).Attachment?.Node;
            if (host == from.Id)
            {
                throw;
            }

            return host;
        }
    }

    // That a node does not answer this one proves little: the voters may still hear it.
    private async Task<ObservedCluster> RequireSilentAsync(NodeRecord node, CancellationToken ended)
    {
        bool IsRunning(ObservedCluster now) => now.ViewOf(node).IsRunning();

        // The leader does not report the silence of a node in maintenance.
        bool IsGone(ObservedCluster now) => node.Maintenance is not null || now.IsSilent(node);
        ObservedCluster observed = await Polling.AskAsync(
            () => cluster.ReadAsync(ended), now => !IsRunning(now) && !IsGone(now), s_lookPause,
            s_silenceLimit, cluster.Time, ended);
        if (IsRunning(observed))
        {
            throw CommandException.Unchanged(
                $"node {node.Name} is running, and a takeover would cut off the users of its volumes",
                $"to move them in order: qublk node maintain {node.Name}");
        }

        return IsGone(observed) ? observed : throw CommandException.Unchanged(
            $"node {node.Name} does not answer node {cluster.Node.Identity.Name}, but the voters still " +
            "hear it, or expect it back from a restart",
            "repeat the command in a minute, or on another node");
    }

    // One that fails does not hold up the others.
    private async Task<TakeoverPart[]> RunAsync(
        IReadOnlyList<TakeoverPart> parts, Func<TakeoverPart, Task<uint?>> takeOver)
    {
        async Task<TakeoverPart> TryAsync(TakeoverPart part)
        {
            try
            {
                if (part.To is null)
                {
                    return part;
                }

                return await takeOver(part) is { } host
                    ? part with { To = cluster.Metadata.State.Node(host)!.Name }
                    : new TakeoverPart(part.Name) { Problem = "it was stopped or detached meanwhile" };
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                return new TakeoverPart(part.Name) { Problem = failure.Message };
            }
        }

        List<TakeoverPart> results = [];
        foreach (TakeoverPart[] some in parts.Chunk(MostAtOnce))
        {
            results.AddRange(await Task.WhenAll(some.Select(TryAsync)));
        }

        return [.. results];
    }
}
