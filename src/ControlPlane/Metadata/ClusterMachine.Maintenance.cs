namespace Ublk.ControlPlane.Metadata;

/// <content>Commands for the maintenance of nodes.</content>
internal static partial class ClusterMachine
{
    private static Change Apply(ClusterState state, BeginMaintenance begin)
    {
        if (begin.Beside is null || begin.NowMs < 0 ||
            begin.NowMs > DateTimeOffset.MaxValue.ToUnixTimeMilliseconds())
        {
            return Change.Not(CommandStatus.Invalid, "invalid maintenance");
        }

        if (state.Node(begin.Node) is not { } node)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {begin.Node}");
        }

        if (node.Maintenance is not null)
        {
            return Change.Nothing;
        }

        bool isActive = node.Standing == NodeStanding.Active;
        return state.Nodes.FirstOrDefault(
            one => one.Maintenance is not null && !begin.Beside.Contains(one.Id)) is { } other
            ? Change.Not(CommandStatus.Conflict, $"node {other.Name} has begun its maintenance meanwhile")
            : WithNode(state, node with
            {
                Standing = isActive ? NodeStanding.Cordoned : node.Standing,
                Maintenance = new MaintenanceRecord(begin.NowMs, EndsCordon: isActive),
            });
    }

    private static Change Apply(ClusterState state, EndMaintenance end)
    {
        if (state.Node(end.Node) is not { } node)
        {
            return Change.Not(CommandStatus.NotFound, $"there is no node {end.Node}");
        }

        if (node.Maintenance is not { } maintenance)
        {
            return Change.Nothing;
        }

        return WithNode(state, node with
        {
            Standing = maintenance.EndsCordon ? NodeStanding.Active : node.Standing, Maintenance = null,
        });
    }

    // A cordon or drain that an operator orders during the maintenance outlasts it.
    private static MaintenanceRecord? MaintenanceAfter(NodeRecord node, NodeStanding? ordered)
    {
        if (ordered is null)
        {
            return node.Maintenance;
        }

        if (ordered == NodeStanding.Removed || node.Maintenance is null)
        {
            return null;
        }

        return node.Maintenance with { EndsCordon = false };
    }

    private static Change WithNode(ClusterState state, NodeRecord node) => Change.To(state with
    {
        Nodes =
        [
            .. state.Nodes.Select(
                other => other.Id == node.Id ? node with { Version = state.Revision + 1 } : other),
        ],
    });
}
