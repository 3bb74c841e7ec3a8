using System.Globalization;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.AspNetCore.Http;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Audit;

namespace Ublk.Node.Admin;

/// <summary>Puts one changing admin request into the audit log, with who sent it and how it ended.</summary>
internal sealed class RequestAudit(AuditLog log, HttpContext context, TimeProvider time)
{
    // A bad disk must not keep an operator from acting.
    private static readonly TimeSpan s_limit = TimeSpan.FromMilliseconds(500);

    // Read before the request runs: the socket is gone once the client is.
    private Caller? _caller;
    private string? _volume;

    /// <summary>Who sent a request.</summary>
    public static Caller CallerOf(HttpContext context)
    {
        if (RemoteCall.Of(context) is { } remote)
        {
            return remote.Caller;
        }

        var peer = PeerCredentials.Of(context.Features.Get<IConnectionSocketFeature>()!.Socket);
        return new Caller(peer.User, LoginOf(peer.Process));
    }

    /// <summary>Records a valid request before it is carried out.</summary>
    /// <param name="body">Its body without secrets; empty for none.</param>
    /// <param name="volume">The volume that it is about, if only the body names it.</param>
    public Task BeginAsync(string body, string? volume = null)
    {
        (_caller, _volume) = (CallerOf(context), volume);
        RemoteCall.Of(context)?.IsRecorded = true;
        return RecordAsync(EventKinds.Request, body.Length == 0 ? "" : $" {body}");
    }

    /// <summary>Records that the request was refused, or failed.</summary>
    public Task FailAsync(Exception failure)
    {
        if (_caller is null)
        {
            return Task.CompletedTask;
        }

        return RecordAsync(EventKinds.RequestFailed, $" failed: {failure.Message}");
    }

    // The kernel keeps the user of the login session across su and sudo. Source: proc_pid_loginuid(5).
    private static string? LoginOf(int process)
    {
        try
        {
            string uid = File.ReadAllText($"/proc/{process}/loginuid").Trim();
            return uid == uint.MaxValue.ToString(CultureInfo.InvariantCulture) ? null
                : File.ReadLines("/etc/passwd").Select(line => line.Split(':'))
                    .FirstOrDefault(user => user.Length > 2 && user[2] == uid)?[0] ?? uid;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            return null;
        }
    }

    private async Task RecordAsync(EventKind kind, string detail)
    {
        HttpRequest request = context.Request;
        await log.AppendAsync(kind, request.RouteValues["name"] as string ?? _volume ?? "cluster",
            $"{request.Method} {request.Path}{detail}", drill: null, _caller)
            .WaitAtMostAsync(s_limit, time);
    }
}
