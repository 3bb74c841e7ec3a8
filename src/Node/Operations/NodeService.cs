using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Explain;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;
using Ublk.Node.Hosting;
using static Ublk.Node.Operations.ClusterAccess;

namespace Ublk.Node.Operations;

/// <summary>Answers requests that add, show, change and remove nodes.</summary>
internal sealed class NodeService(
    IClusterHost host, ClusterAccess cluster, OrphanCollector orphans, RecentEvents events,
    TimeProvider time)
{
    public void Map(AdminRoutes routes)
    {
        routes.Map(NodeApi.BeginNode, (call, request) => BeginNodeAsync(request, call.Ended));
        routes.Map(NodeApi.Nodes, call => NodesAsync(call.Ended));
        routes.Map(NodeApi.Node, call => cluster.NodeAsync(call.Node, call.Ended, QueryTimeout.Short));
        routes.Map(NodeApi.ChangeNode, (call, request) => ChangeNodeAsync(call.Node, request, call.Ended));
        routes.Map(NodeApi.CordonNode, call => CordonAsync(call.Node, isCordoned: true, call.Ended));
        routes.Map(NodeApi.UncordonNode, call => CordonAsync(call.Node, isCordoned: false, call.Ended));
        routes.Map(NodeApi.MoveNode, (call, request) => MoveNodeAsync(call.Node, request, call.Ended));
        routes.Map(NodeApi.CleanNode, (call, request) => CleanNodeAsync(call.Node, request, call.Ended));
        routes.Map(NodeApi.RemoveNode, call => RemoveNodeAsync(call.Node, call.Ended));
        routes.Map(NodeApi.RotateNode, call => RotateAsync(call.Node, call.Ended));
    }

    public async Task<NodeView> BeginNodeAsync(NodeRequest request, CancellationToken cancellationToken)
    {
        await host.BeginAsync(request, cancellationToken);
        ObservedCluster observed = await cluster.LookAsync(cancellationToken);
        return observed.ViewOf(observed.State.Node(cluster.Node.Identity.Node)!);
    }

    public async Task<IReadOnlyList<NodeView>> NodesAsync(CancellationToken cancellationToken) =>
        (await cluster.LookAsync(cancellationToken)).Nodes;

    public async Task<NodeView> ChangeNodeAsync(
        string node, NodeChange change, CancellationToken cancellationToken)
    {
        await cluster.UpdateNodeAsync(
            node, now => new ChangeNode(now.Id, now.Version) { Domain = change.Domain }, cancellationToken);
        return await cluster.NodeAsync(node, cancellationToken);
    }

    public async Task<NodeView> CordonAsync(
        string node, bool isCordoned, CancellationToken cancellationToken)
    {
        await cluster.StandAsync(
            node, isCordoned ? NodeStanding.Cordoned : NodeStanding.Active, cancellationToken);
        return await cluster.NodeAsync(node, cancellationToken);
    }

    public async Task<NodeView> MoveNodeAsync(
        string node, AddressChange request, CancellationToken cancellationToken)
    {
        // This needs no metadata leader: the voters may be waiting for just this address.
        NodeRecord record = NodeIn(cluster.Metadata.State, node);
        NodeContact wanted = cluster.Node.Addresses.Of(record).At(request.Address, request.DataAddress);
        foreach (string address in request.DataAddress is { Length: > 0 }
            ? [wanted.Address, wanted.DataAddress!] : new[] { wanted.Address })
        {
            try
            {
                await cluster.Running.Peers.ExchangeAsync(address, record.Id, cancellationToken);
            }
            catch (MetadataException failure)
            {
                throw new CommandException(ExitCode.TimedOut,
                    $"nothing was changed: {failure.Message}",
                    $"give the host of node {node} that address first. For another port or --listen, " +
                    "restart its daemon with the setting 'address'");
            }
        }

        cluster.Node.Addresses.Update(
            cluster.Node.Addresses.Of(record).At(request.Address, request.DataAddress), time.GetUtcNow());
        await cluster.Running.Peers.ExchangeAsync(wanted.Address, record.Id, cancellationToken);
        events.Add(EventKinds.NodeMoved, node, $"node {node} is at {wanted.Address}");
        return await cluster.NodeAsync(node, cancellationToken);
    }

    public async Task<NodeView> CleanNodeAsync(
        string node, CleanRequest request, CancellationToken cancellationToken)
    {
        await orphans.CleanAsync(node, request.IsForced, cancellationToken);
        return await cluster.NodeAsync(node, cancellationToken);
    }

    public async Task<NodeView> RemoveNodeAsync(string node, CancellationToken cancellationToken)
    {
        ObservedCluster observed = await new StopSurvey(cluster, time).OfVotersAsync(
            await cluster.Metadata.ReadAsync(cancellationToken), cluster.Metadata.Leader, cancellationToken);
        NodeRecord record = NodeIn(observed.State, node);
        if (record.Id == cluster.Node.Identity.Node)
        {
            throw new CommandException(ExitCode.Busy,
                $"node {node} cannot remove itself", "run the command on another node");
        }

        // A removed node still votes until the others have taken its vote over, and may be stopped at once.
        NodeView view = observed.ViewOf(record);
        if (view.IsReachable && new PlannedStops(observed.Nodes, []).Without(view)
            .FirstOrDefault(stop => !stop.IsUnavoidable) is { } majority)
        {
            throw new CommandException(ExitCode.Busy,
                $"nothing was changed: without node {node}, {majority.Obstacle.Text}. Bring that node " +
                "back or replace it, then repeat the command");
        }

        SnapshotInventory.GuardLeftFiles(observed, record.Id);
        await cluster.StandAsync(node, NodeStanding.Removed, cancellationToken);
        events.Add(EventKinds.NodeRemoved, node, $"node {node} was removed from the cluster");
        return view with { Standing = NodeStanding.Removed };
    }

    public async Task<NodeView> RotateAsync(string node, CancellationToken cancellationToken)
    {
        ClusterState state = await cluster.Metadata.ReadAsync(cancellationToken);
        NodeRecord record = NodeIn(state, node);
        PeerRenewResponse made = await cluster.AskAsync(
            record.Id, NodeRpcs.Renew, new PeerRenewRequest(null), cancellationToken);
        string key = ClusterAuthority.HashOfRequest(made.Request!);

        // An earlier rotation may have stopped at any step: the key that the node presents must stay valid.
        string shown = record.Keys.FirstOrDefault(known => known == made.Shown) ?? record.Keys[0];
        _ = await cluster.ExecuteAsync(
            new ChangeNode(record.Id, record.Version) { Keys = [shown, key] }, cancellationToken);
        string certificate = await cluster.Running.Certifier.CertifyAsync(
            new PeerCertifyRequest(record.Id, made.Request!), cancellationToken);
        _ = await cluster.AskAsync(
            record.Id, NodeRpcs.Renew, new PeerRenewRequest(certificate), cancellationToken);
        record = NodeIn(cluster.Metadata.State, node);

        // Otherwise a later rotation has dropped the old key, and the node may present that one's already.
        if (record.Keys.Contains(shown, StringComparer.Ordinal))
        {
            _ = await cluster.ExecuteAsync(
                new ChangeNode(record.Id, record.Version) { Keys = [key] }, cancellationToken);
        }

        events.Add(EventKinds.KeyRotated, node, $"node {node} has a new key; the old one is refused");
        return await cluster.NodeAsync(node, cancellationToken);
    }
}
