using Microsoft.AspNetCore.Http;
using Ublk.Node.Contracts;
using Ublk.Node.Drills;

namespace Ublk.Node.Daemon;

/// <summary>The admin API's routes for drills and the audit log.</summary>
internal static class DrillApi
{
    private const int Ok = StatusCodes.Status200OK;

    private static readonly AdminJson s_json = AdminJson.Default;

    public static IEnumerable<AdminRoute> Routes() =>
    [
        AdminRoute.WithBody(HttpMethods.Post, "/v1/nodes/{name}/audit", Ok, s_json.AuditRequest, read => read,
            s_json.AuditPage, (call, read) => call.Drills.AuditAsync(call.Node, read, call.Ended)) with
        {
            IsAudited = false,
        },
        AdminRoute.Get("/v1/what-if", s_json.WhatIfView, call => call.Drills.PlanAsync(null, call.Ended)),
        AdminRoute.Get("/v1/nodes/{name}/what-if", s_json.WhatIfView,
            call => call.Drills.PlanAsync(call.Node, call.Ended)),
        AdminRoute.Get("/v1/drills", s_json.DrillsView, call => call.Drills.ListAsync(call.Ended)),
        AdminRoute.WithBody(HttpMethods.Post, "/v1/drills", Ok, s_json.DrillRequest, DrillRules.Checked,
            s_json.DrillView, (call, request) => call.Drills.StartAsync(request, call.Caller, call.Ended)),
        AdminRoute.WithBody(HttpMethods.Post, "/v1/drills/stop", Ok, s_json.DrillStop, stop => stop,
            s_json.DrillsView, (call, stop) => call.Drills.StopAsync(stop, call.Ended)),
        AdminRoute.Post(
            "/v1/drills/allow", Ok, s_json.DrillsView, call => call.Drills.AllowAsync(call.Ended)),
        AdminRoute.Post(
            "/v1/drills/clean", Ok, s_json.DrillsView, call => call.Drills.CleanAsync(call.Ended)),
        AdminRoute.Get("/v1/drills/{drill}", s_json.DrillView, call => call.Drills.ViewAsync(call.Drill)),
        AdminRoute.WithBody(HttpMethods.Post, "/v1/drills/{drill}/probes", Ok, s_json.ProbeResult,
            DrillRules.Checked, s_json.DrillView, (call, result) =>
                call.Drills.ProbeAsync(call.Drill, result)) with
        {
            IsAudited = false,
        },
        AdminRoute.Get("/v1/drills/{drill}/files/{file}", s_json.FilePart,
            call => call.Drills.ReadAsync(call.Drill, call.ReportFile, call.After ?? 0, call.Ended)) with
        {
            HasAfter = true,
        },
    ];
}
