using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Admin;

namespace Ublk.Node.Monitoring.Web;

/// <summary>
/// Surrounds every request to the web listener: checks who asks, sets the safe headers, limits the time, and
/// turns a failure into a problem document.
/// </summary>
internal sealed class WebGuard(WebOptions options, ILogger log, TimeProvider time)
{
    private const string OwnFilesOnly =
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

    /// <summary>Passes a request on if it is allowed, and refuses it if not.</summary>
    public async Task AnswerAsync(HttpContext context, RequestDelegate next)
    {
        HttpResponse response = context.Response;
        using var limit = new CancellationTokenSource(options.ReplyLimit, time);
        await using var late = limit.Token.Register(context.Abort);
        try
        {
            Protect(response.Headers);
            Problem? problem = RefusalOf(context) ?? await TryAsync(context, next);
            if (problem is not null)
            {
                await AdminCall.AnswerAsync(response, problem);
            }
        }
        catch (OperationCanceledException)
        {
            // The client has disconnected, or was too slow.
            context.Abort();
        }
    }

    // Set before a route runs, so that it can allow caching, or give a document a policy of its own.
    private static void Protect(IHeaderDictionary headers)
    {
        headers.ContentSecurityPolicy = OwnFilesOnly;
        headers.XContentTypeOptions = "nosniff";
        headers.XFrameOptions = "DENY";
        headers.CacheControl = "no-store";
        headers["Referrer-Policy"] = "no-referrer";
        headers["Cross-Origin-Resource-Policy"] = "same-origin";
    }

    private Problem? RefusalOf(HttpContext context)
    {
        HttpRequest request = context.Request;
        if (options.Credentials is null && !WebAccess.IsLocal(request.Host))
        {
            return Problems.Of(StatusCodes.Status403Forbidden,
                "this listener has no login, so it answers only to the names localhost, 127.0.0.1 and " +
                "[::1]; use one of them, also in the Host header of a proxy", ExitCode.NoPermission);
        }

        if (options.Credentials is { } credentials && WebAccess.LoginOf(
            request.Headers.Authorization, credentials()?.State ?? ClusterState.Empty) is null)
        {
            if (request.Headers.Authorization.Count > 0)
            {
                // Without the name: people type passwords there.
                WebLog.WrongLogin(log, context.Connection.RemoteIpAddress);
            }

            // For the page's script, a challenge would open a new password dialog at each refresh.
            if (request.Headers["Sec-Fetch-Dest"] != "empty")
            {
                context.Response.Headers.WWWAuthenticate = WebAccess.Challenge;
            }

            return Problems.Of(StatusCodes.Status401Unauthorized,
                "a valid login is required; create one on any node: qublk login create NAME",
                ExitCode.NoPermission);
        }

        if (!HttpMethods.IsGet(request.Method) && !HttpMethods.IsHead(request.Method))
        {
            context.Response.Headers.Allow = "GET, HEAD";
            return Problems.Of(StatusCodes.Status405MethodNotAllowed,
                "this listener is read-only: use GET or HEAD; changes go through 'qublk'", ExitCode.Usage);
        }

        return null;
    }

    private async Task<Problem?> TryAsync(HttpContext context, RequestDelegate next)
    {
        HttpResponse response = context.Response;
        try
        {
            await next(context);
            return context.GetEndpoint() is not null ? null : Problems.Of(StatusCodes.Status404NotFound,
                $"there is no {context.Request.Path}; the status page is at /, and metrics are at /metrics",
                ExitCode.Usage);
        }
        catch (Exception failure) when (
            !response.HasStarted && !context.RequestAborted.IsCancellationRequested)
        {
            // The route's headers describe a reply that will not come.
            response.Clear();
            Protect(response.Headers);
            return Problems.Of(failure, options.Stopping.IsCancellationRequested) ?? DefectOf(failure);
        }
    }

    private Problem DefectOf(Exception failure)
    {
        WebLog.Defect(log, failure);
        return Problems.Of(StatusCodes.Status500InternalServerError,
            $"a defect of this program ({failure.GetType().Name}); see the daemon's log", ExitCode.Failure);
    }
}
