using Ublk.ControlPlane.Contracts;
using Ublk.Node.Admin;

namespace Ublk.Tests.Unit.Admin;

/// <content>Upgrades and maintenance.</content>
internal sealed partial class FakeOperations
{
    /// <summary>Gives each plan.</summary>
    public Func<UpgradeView> Upgrade { get; set; } = () => new(true, "a", 0, [], []);

    private void MapUpgrades(AdminRoutes routes)
    {
        routes.Map(NodeApi.PlanUpgrade, call => DoAsync("plan upgrade", Upgrade(), call));
        routes.Map(NodeApi.MaintainNode,
            (call, request) => DoAsync($"maintain {call.Node} {request.IsForced}", NextJob(), call));
        routes.Map(NodeApi.TakeOverNode, (call, request) =>
            DoAsync($"take over {call.Node} {request.To}", new TakeoverView(call.Node, [], []), call));
        routes.Map(
            NodeApi.EndMaintenance, call => DoAsync($"end maintenance {call.Node}", Cluster.Nodes[0], call));
    }
}
