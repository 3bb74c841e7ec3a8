using Microsoft.Extensions.Logging;
using Polly;
using Polly.Retry;
using Ublk.Common;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Audit;

namespace Ublk.Node.Monitoring.Notify;

/// <summary>What the senders of a node share.</summary>
/// <param name="Cluster">The ID of its cluster.</param>
internal sealed record NotificationContext(
    string Cluster, string Node, EventSeverity Least, AuditLog Audit, RecentEvents Events, ILogger Log,
    TimeProvider Time, Func<CancellationToken, Task<Outages>> LookAsync)
{
    /// <summary>The pause after a first failure. It doubles, up to 60 times as long.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromSeconds(1);
}

/// <summary>
/// Takes the events of this node's audit log to one receiver, in order and at least once. The log is the
/// queue, so nothing that makes events ever waits for a receiver.
/// </summary>
internal sealed class NotificationSender(
    string name, IReceiver receiver, PositionFile position, NotificationContext services)
{
    private const int LongestPauses = 60;

    private static readonly TimeSpan s_watchPause = TimeSpan.FromSeconds(30);

    private readonly RepeatRules _repeats = new();
    private readonly OutageRules _outages = new(services.Node, services.Least);
    private readonly OutageQuery _query = new(services.LookAsync, services.Time);
    private long _watchedAt = services.Time.GetTimestamp();
    private bool _isFailing;
    private bool _isSkipping;
    private bool _isUnstored;
    private ulong _done;

    /// <summary>Delivers until it is cancelled.</summary>
    public async Task RunAsync(CancellationToken ending)
    {
        ulong found = (await services.Audit.Found.WaitAsync(ending)).Seq;

        // A new receiver begins with this run of the daemon, and so does any if the log was removed.
        ulong? stored = await RetryAsync(position.Read, ending);
        Store(stored <= Math.Max(found, services.Audit.Head.Seq) ? stored.Value : found);
        while (true)
        {
            Task grown = services.Audit.Grown;
            AuditPage page = await RetryAsync(() => services.Audit.Read(new AuditRequest(_done)), ending);
            foreach (AuditRecord record in page.Records.Where(_repeats.IsNews))
            {
                Outages? outages = _outages.NeedsOutages(EventKinds.Named(record.Kind))
                    ? await _query.AfterAsync(record.At, ending) : null;
                if (_outages.Judge(Notice.Of(services.Cluster, record), outages, services.Time.GetUtcNow())
                    is { } notice)
                {
                    await DeliverAsync(notice, ending);
                    Store(record.Seq);
                }
            }

            if (page.Records is [.., { } last] && last.Seq > _done)
            {
                Store(last.Seq);
            }

            if (!page.HasMore)
            {
                await IdleAsync(grown, ending);
            }
        }
    }

    private async Task IdleAsync(Task grown, CancellationToken ending)
    {
        if (!_outages.IsWatching)
        {
            await grown.WaitAsync(ending);
            return;
        }

        if (services.Time.GetElapsedTime(_watchedAt) >= s_watchPause)
        {
            _watchedAt = services.Time.GetTimestamp();
            Outages outages = await services.LookAsync(ending);
            foreach (Notice notice in _outages.Outlasting(outages, services.Time.GetUtcNow()))
            {
                await DeliverAsync(notice, ending);
            }
        }

        await grown.WaitAtMostAsync(s_watchPause, services.Time, ending);
        ending.ThrowIfCancellationRequested();
    }

    private async Task DeliverAsync(Notice notice, CancellationToken ending)
    {
        var rules = new RetryRules();
        ResiliencePipeline<Delivery> retrying = new ResiliencePipelineBuilder<Delivery>
        {
            TimeProvider = services.Time,
        }.AddRetry(new RetryStrategyOptions<Delivery>
        {
            ShouldHandle = attempt =>
                ValueTask.FromResult(attempt.Outcome.Result is { } result && rules.Retries(result.Outcome)),
            BackoffType = DelayBackoffType.Exponential, MaxRetryAttempts = int.MaxValue,
            Delay = services.FirstPause, MaxDelay = services.FirstPause * LongestPauses,
            DelayGenerator = attempt => ValueTask.FromResult(RetryRules.PauseOf(attempt.Outcome.Result!)),
            OnRetry = attempt =>
            {
                if (rules.IsLasting)
                {
                    Fail(notice, attempt.Outcome.Result!);
                }

                return default;
            },
        }).Build();
        Delivery end = await retrying.ExecuteAsync(
            token => new ValueTask<Delivery>(receiver.SendAsync(notice, token)), ending);

        // Polly returns the last failure if it is cancelled between two attempts.
        if (end.Outcome != DeliveryOutcome.Delivered)
        {
            ending.ThrowIfCancellationRequested();
            Skip(notice, end);
            return;
        }

        if (_isFailing)
        {
            Tell(EventKinds.NotifyResumed, $"{name} of node {services.Node} accepts events again");
        }

        (_isFailing, _isSkipping) = (false, _isSkipping && IsAboutDelivery(notice));
    }

    // The failure of such an event is no new event, or they would go round for ever.
    private static bool IsAboutDelivery(Notice notice) =>
        notice.Kind.StartsWith("notify-", StringComparison.Ordinal);

    private void Fail(Notice notice, Delivery delivery)
    {
        if (!_isFailing && !IsAboutDelivery(notice))
        {
            _isFailing = true;
            Tell(EventKinds.NotifyFailed,
                $"{name} of node {services.Node} accepts no events ({delivery.Text}); they wait in the " +
                "audit log; to try it: qublk events test");
        }
    }

    private void Skip(Notice notice, Delivery delivery)
    {
        NotifyLog.Skipped(services.Log, name, notice.Id, notice.Kind, delivery.Text);
        if (!_isSkipping && !IsAboutDelivery(notice))
        {
            _isSkipping = true;
            Tell(EventKinds.NotifySkipped,
                $"{name} of node {services.Node} does not accept event {notice.Seq} ({delivery.Text}); " +
                "such events are left out; to see them: qublk events --since 1d");
        }
    }

    private void Tell(EventKind kind, string text) =>
        services.Log.Tell(services.Events, kind, services.Node, text);

    // Delivery goes on if the position cannot be stored: a restart then only repeats events.
    private void Store(ulong seq)
    {
        _done = seq;
        try
        {
            position.Write(seq);
            _isUnstored = false;
        }
        catch (Exception failure) when (ExitCodes.Of(failure) is not null)
        {
            if (!_isUnstored)
            {
                NotifyLog.Unstored(services.Log, name, failure.Message);
            }

            _isUnstored = true;
        }
    }

    private async Task<T> RetryAsync<T>(Func<T> read, CancellationToken ending)
    {
        while (true)
        {
            try
            {
                return read();
            }
            catch (Exception failure) when (ExitCodes.Of(failure) is not null)
            {
                NotifyLog.Unread(services.Log, name, failure.Message);
                await Task.Delay(services.FirstPause * LongestPauses, services.Time, ending);
            }
        }
    }
}
