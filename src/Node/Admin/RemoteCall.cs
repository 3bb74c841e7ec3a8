using Microsoft.AspNetCore.Http;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Metadata;
using Ublk.Uring;
using Ublk.Wire;

namespace Ublk.Node.Admin;

/// <summary>A request that the gate has let in. It notices if its access ends while it runs.</summary>
internal sealed class RemoteCall : IAsyncDisposable
{
    private static readonly TimeSpan s_lookPeriod = TimeSpan.FromMilliseconds(500);

    private readonly AccessRecord _access;
    private readonly IRemoteNode _node;
    private readonly TimeProvider _time;
    private readonly CancellationTokenSource _revoked = new();
    private readonly CancellationTokenSource _over = new();
    private readonly Task _watching;

    public RemoteCall(AccessRecord access, Caller caller, IRemoteNode node, TimeProvider time)
    {
        (_access, Caller, _node, _time) = (access, caller, node, time);
        _watching = Background.WatchAsync("watch of a remote call's access", WatchAsync());
    }

    public Caller Caller { get; }

    /// <inheritdoc cref="AccessRecord.Volumes"/>
    public IReadOnlyList<string>? Volumes => _access.Volumes;

    /// <summary>Cancelled when the access is revoked, or expires.</summary>
    public CancellationToken Revoked => _revoked.Token;

    /// <summary>Whether the audit log has the request as a change.</summary>
    public bool IsRecorded { get; set; }

    /// <summary>Why its body was not allowed; null if it was, or was not valid.</summary>
    public string? Refusal { get; private set; }

    /// <summary>The error for a client whose access has ended; null while it lasts.</summary>
    public CommandException? Ended =>
        RemoteRules.ProblemOf(RemoteRules.AccessOf(_access.KeyHash, _node.State), _time.GetUtcNow());

    /// <summary>The call of a request; null for one from the daemon's socket.</summary>
    public static RemoteCall? Of(HttpContext context) => context.Features.Get<RemoteCall>();

    /// <summary>Checks the request's body, which may have come long after its headers.</summary>
    /// <exception cref="CommandException">The access may not send it.</exception>
    public void RequireFor(object? body)
    {
        if ((Ended ?? RemoteRules.RefusalOfBody(_access, body)) is { } refused)
        {
            Refusal = refused.Message;
            throw refused;
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _over.CancelAsync();
        await _watching;
        _over.Dispose();
        _revoked.Dispose();
    }

    private async Task WatchAsync()
    {
        await Polling.WhileAsync(() => Ended is null, s_lookPeriod, _time, _over.Token);
        await _revoked.CancelAsync();
    }
}
