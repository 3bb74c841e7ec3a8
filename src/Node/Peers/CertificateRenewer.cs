using Microsoft.Extensions.Logging;
using Ublk.ControlPlane.Contracts;
using Ublk.ControlPlane.Identity;
using Ublk.Wire;

namespace Ublk.Node.Peers;

/// <summary>
/// Renews this node's certificate when <see cref="RenewalPlan"/> says so. The key stays the same, so the
/// metadata does not change and no connection closes. On the leader, also renews the cluster's authority.
/// </summary>
internal sealed class CertificateRenewer : IAsyncDisposable
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(1);

    private readonly NodeIdentity _node;
    private readonly NodeCredentials _credentials;
    private readonly Certifier _certifier;
    private readonly CaRotator _authority;
    private readonly RecentEvents _events;
    private readonly ILogger _log;
    private readonly TimeProvider _time;
    private readonly RenewalPlan _plan = new();
    private readonly SemaphoreSlim _turn = new(1, 1);
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _running;
    private readonly HashSet<EventKind> _told = [];

    /// <summary>Starts the keeper.</summary>
    public CertificateRenewer(
        NodeIdentity node, NodeCredentials credentials, Certifier certifier, CaRotator authority,
        RecentEvents events, ILogger log, TimeProvider time)
    {
        _node = node;
        _credentials = credentials;
        _certifier = certifier;
        _authority = authority;
        _events = events;
        _log = log;
        _time = time;
        _running = Background.WatchAsync("renewal of certificates", Task.Run(RunAsync), _ending.Token);
    }

    /// <summary>Runs any renewal that is due.</summary>
    /// <param name="passed">The running time since the last call.</param>
    public async Task LookAsync(TimeSpan passed, CancellationToken cancellationToken)
    {
        await _turn.WaitAsync(cancellationToken);
        try
        {
            if (_plan.IsDue(_credentials.Life, _time.GetUtcNow(), _credentials.IsOrphaned))
            {
                string? problem = await RenewAsync(cancellationToken);
                _plan.End(problem, _time.GetUtcNow());
            }

            _credentials.Problem = _plan.ProblemAt(_credentials.Life, _time.GetUtcNow());
            Tell(
                EventKinds.CertificateNotRenewed, $"the certificate of node {_node.Name}",
                _credentials.Life.EndsAt, _credentials.Problem);
            KeepAuthority();
            string? stays = await _authority.LookAsync(passed, cancellationToken);
            Tell(EventKinds.AuthorityNotRenewed, "the authority of the cluster", _authority.EndsAt, stays);
        }
        finally
        {
            _ = _turn.Release();
        }
    }

    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync();
        await _running;
        _ending.Dispose();
    }

    private async Task RunAsync()
    {
        using var timer = new PeriodicTimer(s_period, _time);
        while (await timer.WaitForNextTickAsync(_ending.Token))
        {
            try
            {
                await LookAsync(s_period, _ending.Token);
            }
            catch (Exception failure) when (!_ending.IsCancellationRequested)
            {
                // A fault here must not end the renewals, nor the daemon that serves volumes.
                Tell(EventKinds.AuthorityNotRenewed, "the authority of the cluster", _authority.EndsAt,
                    failure.Message);
            }
        }
    }

    private async Task<string?> RenewAsync(CancellationToken cancellationToken)
    {
        try
        {
            string certificate = await _certifier.CertifyAsync(
                new PeerCertifyRequest(_node.Node, _credentials.RequestAgain()), cancellationToken);
            _credentials.UseCertificate(certificate);
            CertificateLog.Renewed(_log, ClockGap.Text(_credentials.Life.EndsAt));
            return _credentials.IsOrphaned ? "this node does not know the authority that has issued it"
                : _credentials.ClockProblemOf(certificate);
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested)
        {
            // Whatever the failure, the next attempt may succeed.
            return failure.Message;
        }
    }

    private void KeepAuthority()
    {
        try
        {
            _credentials.KeepAuthority();
        }
        catch (Exception failure) when (failure is IOException or UnauthorizedAccessException)
        {
            // The metadata has the authorities too, and the write is retried soon.
        }
    }

    // Reports a problem once, until it clears.
    private void Tell(EventKind kind, string what, DateTimeOffset end, string? problem)
    {
        if (problem is not null && _told.Add(kind))
        {
            string text = $"{what} expires on {ClockGap.Text(end)} and cannot be renewed; this node keeps " +
                $"retrying: {problem}";
            _events.Add(kind, _node.Name, text);
            CertificateLog.NotRenewed(_log, text);
        }
        else if (problem is null && _told.Remove(kind))
        {
            _events.Add(EventKinds.EndOf(kind)!, _node.Name, $"{what} is renewed");
        }
    }
}

/// <summary>What is logged of this node's certificate.</summary>
internal static partial class CertificateLog
{
    [LoggerMessage(50, LogLevel.Information, "this node has a new certificate, valid until {End}",
        EventName = "CertificateRenewed")]
    public static partial void Renewed(ILogger log, string end);

    [LoggerMessage(51, LogLevel.Warning, "{Text}")]
    public static partial void NotRenewed(ILogger log, string text);
}
