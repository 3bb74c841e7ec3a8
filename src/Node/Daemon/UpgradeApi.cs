using Microsoft.AspNetCore.Http;
using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon;

/// <summary>The admin API's routes for upgrades and maintenance.</summary>
internal static class UpgradeApi
{
    private static readonly AdminJson s_json = AdminJson.Default;

    public static IEnumerable<AdminRoute> Routes() =>
    [
        AdminRoute.Get("/v1/upgrade", s_json.UpgradeView,
            call => call.Operations.PlanUpgradeAsync(call.Ended)),
        AdminRoute.WithBody(HttpMethods.Post, "/v1/nodes/{name}/maintain", StatusCodes.Status202Accepted,
            s_json.MaintenanceRequest, request => request, s_json.JobView,
            (call, request) => call.Operations.MaintainAsync(call.Node, request, call.Ended)),
        AdminRoute.Post("/v1/nodes/{name}/end-maintenance", StatusCodes.Status200OK, s_json.NodeView,
            call => call.Operations.EndMaintenanceAsync(call.Node, call.Ended)),
    ];
}
