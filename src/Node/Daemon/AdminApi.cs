using System.Text.Json.Serialization.Metadata;
using Microsoft.AspNetCore.Http;
using Ublk.Node.Contracts;
using Ublk.Node.Daemon.Remote;

namespace Ublk.Node.Daemon;

/// <summary>The routes of the admin API; openapi.json documents them for clients.</summary>
internal static class AdminApi
{
    private const int Ok = StatusCodes.Status200OK;
    private const int Created = StatusCodes.Status201Created;
    private const int Accepted = StatusCodes.Status202Accepted;

    private static readonly AdminJson s_json = AdminJson.Default;

    private static readonly Lazy<byte[]> s_document = new(ReadDocument);

    /// <summary>All routes.</summary>
    /// <param name="problemOf">Converts an error to a reply, and logs unexpected errors.</param>
    public static IReadOnlyList<AdminRoute> Routes(Func<Exception, Problem> problemOf) =>
    [
        AdminRoute.Get("/v1/status", s_json.ClusterView, call => call.Operations.StatusAsync(call.Ended)),
        AdminRoute.WithBody(HttpMethods.Patch, "/v1/cluster", Ok, s_json.ClusterChange,
            RequestRules.Checked, s_json.ClusterView,
            (call, change) => call.Operations.ChangeClusterAsync(change, call.Ended)),
        .. Nodes(),
        .. UpgradeApi.Routes(),
        AdminRoute.Get("/v1/balance", s_json.IReadOnlyListReplicaMoveView,
            call => call.Operations.PlanBalanceAsync(call.Ended)),
        AdminRoute.Post("/v1/balance", Accepted, s_json.JobView,
            call => call.Operations.BalanceAsync(call.Ended)),
        .. Tokens(),
        .. Logins(),
        .. AccessApi.Routes(),
        .. Volumes(),
        .. VolumeOrders(),
        .. Replicas(),
        .. SnapshotApi.Routes(),
        .. DrillApi.Routes(),
        .. MonitorApi.Routes(),
        AdminRoute.Get("/v1/jobs/{id}", s_json.JobView,
            call => call.Operations.JobAsync(call.Job, call.After ?? 0, call.Stopping)) with
        {
            HasAfter = true,
        },
        new AdminRoute(HttpMethods.Get, "/v1/events", Ok, call => call.StreamAsync(
            call.Operations.EventsAsync(call.After, call.Stopping), problemOf))
        {
            HasAfter = true,
        },
        new AdminRoute(HttpMethods.Get, "/v1/openapi.json", Ok, call => call.AnswerAsync(s_document.Value)),
    ];

    private static IEnumerable<AdminRoute> Nodes() =>
    [
        WithBody("/v1/node", Ok, s_json.NodeRequest, RequestRules.Checked, s_json.NodeView,
            (call, request) => call.Operations.BeginNodeAsync(request, call.Ended)),
        AdminRoute.Get("/v1/nodes", s_json.IReadOnlyListNodeView,
            call => call.Operations.NodesAsync(call.Ended)),
        AdminRoute.Get("/v1/nodes/{name}", s_json.NodeView,
            call => call.Operations.NodeAsync(call.Node, call.Ended)),
        AdminRoute.WithBody(HttpMethods.Patch, "/v1/nodes/{name}", Ok, s_json.NodeChange,
            RequestRules.Checked, s_json.NodeView,
            (call, change) => call.Operations.ChangeNodeAsync(call.Node, change, call.Ended)),
        WithBody("/v1/nodes/{name}/address", Ok, s_json.AddressChange, RequestRules.Checked,
            s_json.NodeView,
            (call, request) => call.Operations.MoveNodeAsync(call.Node, request, call.Ended)),
        WithBody("/v1/nodes/{name}/clean", Ok, s_json.CleanRequest, RequestRules.Checked,
            s_json.NodeView,
            (call, request) => call.Operations.CleanNodeAsync(call.Node, request, call.Ended)),
        AdminRoute.Post("/v1/nodes/{name}/cordon", Ok, s_json.NodeView,
            call => call.Operations.CordonAsync(call.Node, true, call.Ended)),
        AdminRoute.Post("/v1/nodes/{name}/uncordon", Ok, s_json.NodeView,
            call => call.Operations.CordonAsync(call.Node, false, call.Ended)),
        WithBody("/v1/nodes/{name}/drain", Accepted, s_json.DrainRequest, request => request, s_json.JobView,
            (call, request) => call.Operations.DrainAsync(call.Node, request, call.Ended)) with
        {
            UsualRequest = new DrainRequest(),
        },
        AdminRoute.Post("/v1/nodes/{name}/remove", Ok, s_json.NodeView,
            call => call.Operations.RemoveNodeAsync(call.Node, call.Ended)),
        AdminRoute.Post("/v1/nodes/{name}/rotate", Ok, s_json.NodeView,
            call => call.Operations.RotateAsync(call.Node, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> Tokens() =>
    [
        AdminRoute.Get("/v1/tokens", s_json.IReadOnlyListTokenView,
            call => call.Operations.TokensAsync(call.Ended)),
        WithBody("/v1/tokens", Created, s_json.TokenRequest, RequestRules.Checked, s_json.TokenView,
            (call, request) => call.Operations.CreateTokenAsync(request, call.Ended)),
        AdminRoute.Delete("/v1/tokens/{id}",
            call => call.Operations.RevokeTokenAsync(call.Token, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> Logins() =>
    [
        AdminRoute.Get("/v1/logins", s_json.IReadOnlyListLoginView,
            call => call.Operations.LoginsAsync(call.Ended)),
        WithBody("/v1/logins", Created, s_json.LoginRequest, RequestRules.Checked, s_json.LoginView,
            (call, request) => call.Operations.CreateLoginAsync(request, call.Ended)),
        AdminRoute.Delete("/v1/logins/{login}",
            call => call.Operations.RevokeLoginAsync(call.Login, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> Volumes() =>
    [
        AdminRoute.Get("/v1/volumes", s_json.IReadOnlyListVolumeView,
            call => call.Operations.VolumesAsync(call.Ended)),
        WithBody("/v1/volumes", Created, s_json.VolumeRequest, RequestRules.Checked, s_json.VolumeView,
            (call, request) => call.Operations.CreateVolumeAsync(request, call.Ended)),
        AdminRoute.Get("/v1/volumes/{name}", s_json.VolumeView,
            call => call.Operations.VolumeAsync(call.Volume, call.Ended)),
        AdminRoute.WithBody(HttpMethods.Patch, "/v1/volumes/{name}", Ok, s_json.VolumeSettings,
            RequestRules.Checked, s_json.VolumeView,
            (call, settings) => call.Operations.SetAsync(call.Volume, settings, call.Ended)),
        AdminRoute.Delete("/v1/volumes/{name}",
            call => call.Operations.DeleteVolumeAsync(call.Volume, call.Ended)),
        AdminRoute.Get("/v1/volumes/{name}/explain", s_json.Explanation,
            call => call.Operations.ExplainAsync(call.Volume, call.Ended)),
        AdminRoute.Get("/v1/volumes/{name}/survey", s_json.BenchSurvey,
            call => call.Operations.SurveyAsync(call.Volume, call.Ended)),
        AdminRoute.Post("/v1/volumes/{name}/reserve", Ok, s_json.ExportReservation,
            call => call.Operations.ReserveAsync(call.Volume, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> VolumeOrders() =>
    [
        WithBody("/v1/volumes/{name}/attach", Ok, s_json.AttachRequest, RequestRules.Checked,
            s_json.VolumeView,
            (call, request) => call.Operations.AttachAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/detach", Ok, s_json.DetachRequest, RequestRules.Checked,
            s_json.VolumeView,
            (call, request) => call.Operations.DetachAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/move", Ok, s_json.MoveRequest, RequestRules.Checked,
            s_json.VolumeView,
            (call, request) => call.Operations.MoveAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/share", Ok, s_json.ShareRequest, ShareRequest.Checked,
            s_json.VolumeView,
            (call, request) => call.Operations.ShareAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/unshare", Ok, s_json.UnshareRequest, UnshareRequest.Checked,
            s_json.VolumeView,
            (call, request) => call.Operations.UnshareAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/resize", Ok, s_json.ResizeRequest, RequestRules.Checked,
            s_json.VolumeView,
            (call, request) => call.Operations.ResizeAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/accept-loss", Ok, s_json.LossRequest, RequestRules.Checked,
            s_json.LossView,
            (call, request) => call.Operations.AcceptLossAsync(call.Volume, request, call.Ended)),
        AdminRoute.Post("/v1/volumes/{name}/scrub", Accepted, s_json.JobView,
            call => call.Operations.ScrubAsync(call.Volume, call.Ended)),
    ];

    private static IEnumerable<AdminRoute> Replicas() =>
    [
        WithBody("/v1/volumes/{name}/replicas", Accepted, s_json.ReplicaRequest,
            RequestRules.CheckedAddition, s_json.JobView,
            (call, request) => call.Operations.AddReplicaAsync(call.Volume, request, call.Ended)),
        WithBody("/v1/volumes/{name}/replicas/{id}/remove", Accepted, s_json.ReplicaRequest,
            RequestRules.CheckedRemoval, s_json.JobView, (call, request) =>
            call.Operations.RemoveReplicaAsync(call.Volume, call.Replica, request, call.Ended)),
        WithBody("/v1/volumes/{name}/replicas/{id}/replace", Accepted, s_json.ReplicaRequest,
            RequestRules.Checked, s_json.JobView, (call, request) =>
            call.Operations.ReplaceReplicaAsync(call.Volume, call.Replica, request, call.Ended)),
    ];

    private static AdminRoute WithBody<TRequest, TAnswer>(
        string path, int status, JsonTypeInfo<TRequest> request, Func<TRequest, TRequest> rules,
        JsonTypeInfo<TAnswer> answer, Func<AdminCall, TRequest, Task<TAnswer>> ask) =>
        AdminRoute.WithBody(HttpMethods.Post, path, status, request, rules, answer, ask);

    private static byte[] ReadDocument()
    {
        using Stream stream = typeof(AdminApi).Assembly.GetManifestResourceStream("openapi.json")!;
        byte[] document = new byte[stream.Length];
        stream.ReadExactly(document);
        return document;
    }
}
