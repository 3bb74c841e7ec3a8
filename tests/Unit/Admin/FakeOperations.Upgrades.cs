using Ublk.Node.Contracts;

namespace Ublk.Tests.Unit.Admin;

/// <content>Upgrades and maintenance.</content>
internal sealed partial class FakeOperations
{
    /// <summary>Gives each plan.</summary>
    public Func<UpgradeView> Upgrade { get; set; } = () => new(true, "a", 0, [], []);

    public Task<UpgradeView> PlanUpgradeAsync(CancellationToken cancellationToken) =>
        DoAsync("plan upgrade", Upgrade(), cancellationToken);

    public Task<JobView> MaintainAsync(
        string node, MaintenanceRequest request, CancellationToken cancellationToken) =>
        DoAsync($"maintain {node} {request.IsForced}", NextJob(), cancellationToken);

    public Task<NodeView> EndMaintenanceAsync(string node, CancellationToken cancellationToken) =>
        DoAsync($"end maintenance {node}", Cluster.Nodes[0], cancellationToken);
}
