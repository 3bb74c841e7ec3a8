using Microsoft.Extensions.Logging;
using Ublk.Node.Contracts;
using Ublk.Node.Identity;

namespace Ublk.Node.Peers;

/// <summary>
/// Has this node's certificate renewed in time (<see cref="RenewalPlan"/>), with the key that it has: nothing
/// changes in the metadata, and no connection ends. Where it leads them, also the cluster's authority.
/// Decides nothing.
/// </summary>
internal sealed class CertificateKeeper : IAsyncDisposable
{
    private static readonly TimeSpan s_period = TimeSpan.FromSeconds(1);

    private readonly NodeIdentity _node;
    private readonly NodeCredentials _credentials;
    private readonly Certifier _certifier;
    private readonly AuthorityKeeper _authority;
    private readonly RecentEvents _events;
    private readonly ILogger _log;
    private readonly TimeProvider _time;
    private readonly RenewalPlan _plan = new();
    private readonly SemaphoreSlim _turn = new(1, 1);
    private readonly CancellationTokenSource _ending = new();
    private readonly Task _running;
    private readonly Dictionary<string, string> _told = new(StringComparer.Ordinal);

    /// <summary>Begins.</summary>
    /// <param name="node">This node.</param>
    /// <param name="credentials">What it shows.</param>
    /// <param name="certifier">Whom it asks.</param>
    /// <param name="authority">Has the authority replaced.</param>
    /// <param name="events">Hears of what people may want to know.</param>
    /// <param name="log">Hears it, too.</param>
    /// <param name="time">Clock.</param>
    public CertificateKeeper(
        NodeIdentity node, NodeCredentials credentials, Certifier certifier, AuthorityKeeper authority,
        RecentEvents events, ILogger log, TimeProvider time)
    {
        _node = node;
        _credentials = credentials;
        _certifier = certifier;
        _authority = authority;
        _events = events;
        _log = log;
        _time = time;
        _running = Task.Run(RunAsync);
    }

    /// <summary>Looks whether there is something to be done, and does it.</summary>
    /// <param name="cancellationToken">Gives up.</param>
    public async Task LookAsync(CancellationToken cancellationToken)
    {
        await _turn.WaitAsync(cancellationToken).ConfigureAwait(false);
        try
        {
            if (_plan.IsDue(_credentials.Life, _time.GetUtcNow()))
            {
                string? problem = await RenewAsync(cancellationToken).ConfigureAwait(false);
                _plan.End(problem, _time.GetUtcNow());
            }

            _credentials.Problem = _plan.ProblemAt(_credentials.Life, _time.GetUtcNow());
            Tell(
                "certificate", $"the certificate of node {_node.Name}", _credentials.Life.EndsAt,
                _credentials.Problem);
            KeepAuthority();
            string? stays = await _authority.LookAsync(cancellationToken).ConfigureAwait(false);
            Tell("authority", "the authority of the cluster", _authority.EndsAt, stays);
        }
        finally
        {
            _ = _turn.Release();
        }
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await _ending.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _ending.Dispose();
    }

    private async Task RunAsync()
    {
        using var timer = new PeriodicTimer(s_period, _time);
        while (await timer.WaitForNextTickAsync(_ending.Token).ConfigureAwait(false))
        {
            await LookAsync(_ending.Token).ConfigureAwait(false);
        }
    }

    private async Task<string?> RenewAsync(CancellationToken cancellationToken)
    {
        try
        {
            string certificate = await _certifier.CertifyAsync(
                new CertifyOrder(_node.Node, _credentials.RequestAgain()), cancellationToken)
                .ConfigureAwait(false);
            _credentials.UseCertificate(certificate);
            CertificateLog.Renewed(_log, ClockGap.Text(_credentials.Life.EndsAt));
            return _credentials.ClockProblemOf(certificate);
        }
        catch (Exception failure) when (!cancellationToken.IsCancellationRequested)
        {
            // Whatever it is: the next attempt may do.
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
            // The metadata have it, too; it is tried again soon.
        }
    }

    // Once for as long as it is so.
    private void Tell(string kind, string what, DateTimeOffset end, string? problem)
    {
        if (problem is not null && _told.TryAdd(kind, problem))
        {
            string text = $"{what} ends on {ClockGap.Text(end)} and cannot be renewed; it is tried again " +
                $"and again: {problem}";
            _events.Add($"{kind}-not-renewed", _node.Name, text);
            CertificateLog.NotRenewed(_log, text);
        }
        else if (problem is null && _told.Remove(kind))
        {
            _events.Add($"{kind}-renewed", _node.Name, $"{what} is renewed");
        }
    }
}

/// <summary>What is logged of this node's certificate.</summary>
internal static partial class CertificateLog
{
    [LoggerMessage(50, LogLevel.Information, "this node has a new certificate, good until {End}")]
    public static partial void Renewed(ILogger log, string end);

    [LoggerMessage(51, LogLevel.Warning, "{Text}")]
    public static partial void NotRenewed(ILogger log, string text);
}
