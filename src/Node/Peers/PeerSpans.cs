using System.Diagnostics;
using Microsoft.AspNetCore.Http;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;

namespace Ublk.Node.Peers;

/// <summary>
/// The spans of requests between nodes. A request has them only as part of a trace, and never if it is one of
/// those that nodes repeat while they wait.
/// </summary>
internal static class PeerSpans
{
    private static readonly string[] s_repeated =
    [
        PeerRoutes.Heartbeat, NodeRpcs.Report.Path, PeerRoutes.View, PeerRoutes.Barrier, PeerRoutes.Addresses,
        "v1/drill/look", "v1/drill/clock", "v1/load/", "v1/readings/",
    ];

    /// <summary>Begins the sender's span, and names it in the request.</summary>
    public static Activity? Ask(HttpRequestMessage request, string path, string address)
    {
        Activity? span = Spans.Current is null || IsRepeated(path) ? null
            : Spans.Within($"{request.Method} /{path}", ActivityKind.Client);
        if (span is not null)
        {
            request.Headers.Add(Spans.Header, span.Id);
            _ = span.SetTag("http.request.method", request.Method.Method).SetTag("server.address", address);
        }

        return span;
    }

    /// <summary>Begins the receiver's span.</summary>
    public static Activity? Answer(HttpRequest request, string path) =>
        request.Headers.ContainsKey(Spans.Header) && !IsRepeated(path)
            ? Spans.Answer(request, $"/{path}") : null;

    private static bool IsRepeated(string path) =>
        s_repeated.Any(repeated => path.StartsWith(repeated, StringComparison.Ordinal));
}
