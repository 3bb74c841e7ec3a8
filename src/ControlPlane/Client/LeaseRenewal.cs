using Ublk.Wire;

namespace Ublk.ControlPlane.Client;

/// <summary>
/// Renews a lease until it is disposed. A renewal that fails is only tried again: if the lease has ended, its
/// next use says why.
/// </summary>
internal sealed class LeaseRenewal : IAsyncDisposable
{
    private const int RenewalsPerLease = 4;

    private readonly CancellationTokenSource _closing = new();
    private readonly Task _renewing;
    private volatile bool _hasLapsed;

    public LeaseRenewal(TimeSpan lease, Func<CancellationToken, Task> renew, TimeProvider time) =>
        _renewing = Background.WatchAsync("renewal of a lease", RunAsync(lease, renew, time), _closing.Token);

    /// <summary>Whether no renewal has succeeded for as long as the lease lasts.</summary>
    public bool HasLapsed => _hasLapsed;

    public async ValueTask DisposeAsync()
    {
        await _closing.CancelAsync();
        await _renewing;
        _closing.Dispose();
    }

    private async Task RunAsync(TimeSpan lease, Func<CancellationToken, Task> renew, TimeProvider time)
    {
        TimeSpan period = lease / RenewalsPerLease;
        using var timer = new PeriodicTimer(period, time);
        for (long renewedAt = time.GetTimestamp(); await timer.WaitForNextTickAsync(_closing.Token);)
        {
            using var limit = new CancellationTokenSource(2 * period, time);
            using var both = CancellationTokenSource.CreateLinkedTokenSource(limit.Token, _closing.Token);
            Task renewal = renew(both.Token);
            await renewal.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            renewedAt = renewal.IsCompletedSuccessfully ? time.GetTimestamp() : renewedAt;
            _hasLapsed = time.GetElapsedTime(renewedAt) >= lease;
        }
    }
}
