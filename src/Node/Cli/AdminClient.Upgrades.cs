using Ublk.Node.Contracts;

namespace Ublk.Node.Cli;

/// <content>Upgrades, and the maintenance of nodes.</content>
internal sealed partial class AdminClient
{
    public Task<UpgradeView> PlanUpgradeAsync(CancellationToken cancellationToken) =>
        GetAsync("upgrade", s_json.UpgradeView, cancellationToken);

    public Task<JobView> MaintainAsync(
        string node, MaintenanceRequest request, CancellationToken cancellationToken) =>
        PostAsync(
            $"{Node(node)}/maintain", request, s_json.MaintenanceRequest, s_json.JobView, cancellationToken);

    public Task<NodeView> EndMaintenanceAsync(string node, CancellationToken cancellationToken) =>
        PostAsync($"{Node(node)}/end-maintenance", s_json.NodeView, cancellationToken);
}
