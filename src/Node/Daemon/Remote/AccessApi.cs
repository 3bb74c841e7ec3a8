using Microsoft.AspNetCore.Http;
using Ublk.Node.Contracts;

namespace Ublk.Node.Daemon.Remote;

/// <summary>The admin API's routes for remote access.</summary>
internal static class AccessApi
{
    private static readonly AdminJson s_json = AdminJson.Default;

    public static IEnumerable<AdminRoute> Routes() =>
    [
        AdminRoute.Get("/v1/remote", s_json.RemoteView, call => call.Accesses.RemoteAsync(call.Ended)),
        AdminRoute.Get("/v1/accesses", s_json.IReadOnlyListAccessView,
            call => call.Accesses.AccessesAsync(call.Ended)),
        AdminRoute.WithBody(HttpMethods.Post, "/v1/accesses", StatusCodes.Status201Created,
            s_json.AccessRequest, AccessRequest.Checked, s_json.AccessView,
            (call, request) => call.Accesses.CreateAccessAsync(request, call.Ended)),
        AdminRoute.Delete("/v1/accesses/{access}",
            call => call.Accesses.RevokeAccessAsync(call.Access, call.Ended)),
    ];
}
