using System.Net;
using Microsoft.AspNetCore.Http;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.ControlPlane.Metadata;
using Ublk.Node.Audit;
using Endpoint = Ublk.ControlPlane.Contracts.Endpoint;

namespace Ublk.Node.Admin;

/// <summary>
/// Surrounds every request to the remote listener: finds the access by the client's key, checks its role, and
/// puts the reads and refusals into the audit log. <see cref="RequestAudit"/> records the changes.
/// </summary>
internal sealed class RemoteGate : IAsyncDisposable
{
    private const string NoRoute = "an unknown route";

    private readonly IRemoteNode _node;
    private readonly AuditLog _audit;
    private readonly TimeProvider _time;
    private readonly CallTally _tally = new();
    private readonly ITimer _timer;

    public RemoteGate(IRemoteNode node, AuditLog audit, TimeProvider time)
    {
        (_node, _audit, _time) = (node, audit, time);
        _timer = time.CreateTimer(_ => EndPeriod(), null, CallTally.Period, CallTally.Period);
    }

    /// <summary>Passes a request on if it is allowed, and refuses it if not.</summary>
    public async Task AnswerAsync(HttpContext context, RequestDelegate next)
    {
        HttpRequest request = context.Request;
        if (HttpMethods.IsGet(request.Method) && request.Path == AdminMedia.AuthoritiesPath)
        {
            string asked = $"GET {AdminMedia.AuthoritiesPath}";
            Note(new TalliedCall(CallerOf(context, null), IsRefused: false, asked), asked);
            context.Response.ContentType = "application/x-pem-file";
            context.Response.Headers.Connection = "close";
            await context.Response.WriteAsync(_node.AuthorityLine);
            return;
        }

        Endpoint? route = context.GetEndpoint()?.Metadata.GetMetadata<Endpoint>();
        (AccessRecord? access, Problem? refusal) = await AdmitAsync(context, route);
        Caller caller = CallerOf(context, access);
        string name = route?.Name ?? NoRoute;

        // A stranger does not choose what the log says.
        string text = access is null ? name : $"{request.Method} {request.Path}";
        if (refusal is not null)
        {
            Note(new TalliedCall(caller, IsRefused: true, $"{text} refused: {refusal.Detail}"), name);

            // So each attempt costs the client a handshake.
            context.Response.Headers.Connection = "close";
            await AdminCall.AnswerAsync(context.Response, refusal);
            return;
        }

        var call = new RemoteCall(access!, caller, _node, _time);
        await using var owned = call;
        context.Features.Set(call);
        if (route?.IsAudited != true)
        {
            Note(new TalliedCall(caller, IsRefused: false, text), name);
        }

        await next(context);
        if (route?.IsAudited == true && !call.IsRecorded)
        {
            string why = call.Refusal ?? "the request is not valid";
            Note(new TalliedCall(caller, IsRefused: true, $"{text} refused: {why}"), name);
        }
    }

    /// <summary>Records the calls that were only counted so far.</summary>
    public async ValueTask DisposeAsync()
    {
        await _timer.DisposeAsync();
        EndPeriod();
    }

    private static Caller CallerOf(HttpContext context, AccessRecord? access)
    {
        IPAddress? from = context.Connection.RemoteIpAddress;
        return new Caller(null, null)
        {
            Access = access?.Name,
            From = $"{(from is { IsIPv4MappedToIPv6: true } ? from.MapToIPv4() : from)}",
        };
    }

    private static Problem Unauthorized(CommandException refusal) =>
        Problems.Of(StatusCodes.Status401Unauthorized, refusal);

    private async Task<(AccessRecord? Access, Problem? Refusal)> AdmitAsync(
        HttpContext context, Endpoint? route)
    {
        if (context.Connection.ClientCertificate is not { } certificate)
        {
            return (null, Unauthorized(new CommandException(ExitCode.NoPermission,
                "a client certificate is required",
                "an administrator makes one on any node: qublk access create NAME --role read")));
        }

        // So an access holds from the moment that it is created, and no longer than until it is revoked.
        // Without a leader, reads go by this node's copy: the status is needed most in that case. A
        // volume's data does not, or a revoked key could go on with it for as long as this node is cut off.
        string key = ClusterAuthority.HashOf(certificate.PublicKey);
        bool isStrict = route is { IsAudited: true } or { IsData: true };
        bool isCurrent = await _node.CatchUpAsync(
            isPatient: isStrict && RemoteRules.AccessOf(key, _node.State) is not null,
            context.RequestAborted);
        AccessRecord? access = RemoteRules.AccessOf(key, _node.State);
        if (!isCurrent && (isStrict || access is null))
        {
            // Tells the client that the request was not begun, so it may ask another node.
            context.Response.Headers.RetryAfter = "1";
            return (access, Problems.Of(StatusCodes.Status503ServiceUnavailable,
                new CommandException(ExitCode.Failure,
                    $"node {_node.Name} reaches no leader of the metadata, so it cannot confirm the " +
                    "access; nothing was done",
                    "use another node, or run the command on a node itself")));
        }

        if (!isCurrent)
        {
            context.Response.Headers[AdminMedia.StaleHeader] = "true";
        }

        if (RemoteRules.ProblemOf(access, _time.GetUtcNow()) is { } problem)
        {
            return (access, Unauthorized(problem));
        }

        return (access,
            route is not null && RemoteRules.RefusalOf(access!, route) is { } no ? Problems.Of(no) : null);
    }

    private void Note(TalliedCall call, string route)
    {
        if (_tally.Add(call, route))
        {
            Record(call);
        }
    }

    private void EndPeriod()
    {
        foreach (TalliedCall sum in _tally.EndPeriod())
        {
            Record(sum);
        }
    }

    private void Record(TalliedCall call) => _audit.Add(
        call.IsRefused ? EventKinds.RemoteRefused : EventKinds.RemoteCall, _node.Name, call.Text,
        call.Caller);
}
