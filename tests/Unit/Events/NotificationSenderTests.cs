using System.Collections.Concurrent;
using Microsoft.Extensions.Logging.Abstractions;
using Ublk.ControlPlane.Contracts;
using Ublk.Node.Audit;
using Ublk.Node.Monitoring.Notify;
using Ublk.Testing;
using Ublk.Tests.Unit.Uring;
using Xunit;

namespace Ublk.Tests.Unit.Events;

/// <summary>Delivery from a real audit log to a scripted receiver, without the pauses.</summary>
public sealed class NotificationSenderTests : IDisposable, IReceiver
{
    private static readonly Delivery s_taken = new(DeliveryOutcome.Delivered, "taken");

    private readonly TempDirectory _temp = new();
    private readonly InstantTimerClock _time = new();
    private readonly ConcurrentQueue<Notice> _tried = [];
    private readonly ConcurrentQueue<string> _taken = [];
    private Func<Notice, Delivery> _answer = _ => s_taken;

    private string Positions => Path.Combine(_temp.Root, "notify");

    public void Dispose() => _temp.Dispose();

    Task<Delivery> IReceiver.SendAsync(Notice notice, CancellationToken cancellationToken)
    {
        _tried.Enqueue(notice);
        Delivery delivery = _answer(notice);
        if (delivery == s_taken)
        {
            _taken.Enqueue(notice.Kind == "link-broken" ? notice.Message : notice.Kind);
        }

        return Task.FromResult(delivery);
    }

    [Fact]
    public async Task ANewReceiverGetsNoHistoryAndAnOldOneWhatItMissed()
    {
        await RunAsync(["history"], until: null);
        await RunAsync(["one"], Taken("one"));
        _answer = _ => new Delivery(DeliveryOutcome.Absent, "away");
        await RunAsync(["two"], () => _tried.Count > 5);
        _answer = _ => s_taken;
        await RunAsync(["three"], Taken("three"));
        Assert.Equal("one two notify-failed three", string.Join(' ', _taken));
        _ = Assert.Single(_tried.Where(one => one.Message == "two").Distinct());
    }

    [Fact]
    public async Task PausesGrowToAMinuteAndAnAbsentReceiverLosesNothing()
    {
        _answer = _ => _tried.Count switch
        {
            <= 100 => new Delivery(DeliveryOutcome.Absent, "away"),
            101 => new Delivery(DeliveryOutcome.Failed, "starting"),
            _ => s_taken,
        };
        await RunAsync(["one", "two"], Taken("notify-resumed"));
        Assert.Equal("one two notify-failed notify-resumed", string.Join(' ', _taken));
        double[] pauses = [.. _time.Pauses.Select(pause => pause.TotalSeconds)];
        Assert.Equal([1, 2, 4, 8, 16, 32, .. Enumerable.Repeat(60.0, 95)], pauses);
    }

    [Fact]
    public async Task RetryAfterIsObeyedWithinReason()
    {
        int[] wishes = [300, 0, 86_400];
        _answer = _ => _tried.Count > wishes.Length ? s_taken : new Delivery(DeliveryOutcome.Absent, "busy")
        {
            RetryAfter = TimeSpan.FromSeconds(wishes[_tried.Count - 1]),
        };
        await RunAsync(["one"], Taken("one"));
        double[] pauses = [.. _time.Pauses.Select(pause => pause.TotalSeconds)];
        Assert.Equal([300, 2, 3600], pauses);
    }

    [Theory]
    [InlineData(400, 3)]
    [InlineData(302, 3)]
    [InlineData(500, 60)]
    public async Task AnEventThatIsNeverTakenDoesNotBlockTheNext(int status, int attempts)
    {
        _answer = notice => notice.Message == "bad" ? new(RetryRules.OutcomeOfStatus(status), "no") : s_taken;
        await RunAsync(["bad", "good"], Taken("notify-skipped"));
        Assert.Equal(attempts, _tried.Count(one => one.Message == "bad"));
        Assert.Equal("good", _taken.First());
    }

    [Fact]
    public async Task EventsAboutDeliveryDoNotGoRound()
    {
        _answer = _ => new Delivery(DeliveryOutcome.Refused, "no");
        await RunAsync(["one", "two"], () => _tried.Count == 9);
        _answer = _ => s_taken;
        await RunAsync(["three"], Taken("three"));
        Assert.Equal(
            "link-broken link-broken notify-skipped link-broken",
            string.Join(' ', _tried.Distinct().Select(one => one.Kind)));
    }

    [Fact]
    public async Task MoreThanAPageIsDeliveredThoughThePositionCannotBeStored()
    {
        await File.WriteAllTextAsync(Positions, "in the way");
        string[] texts = [.. Enumerable.Range(0, 1200).Select(i => $"{i}")];
        await RunAsync(texts, () => _taken.Count >= texts.Length);
        Assert.Equal(texts, _taken, StringComparer.Ordinal);
    }

    [Fact]
    public void ARetriedFailureIsNewsEveryQuarterOfAnHour()
    {
        var rules = new RepeatRules();
        bool IsNews(int minute, string kind, string subject, string text) => rules.IsNews(new AuditRecord
        {
            Seq = 1, PreviousSha256 = "", At = DateTimeOffset.UnixEpoch.AddMinutes(minute), BoottimeNs = 0,
            BootId = "", Node = "a", DaemonNonce = 1, Kind = kind, Subject = subject, Text = text,
        });
        Assert.Equal(
            [0, 15, 30], Enumerable.Range(0, 40).Where(i => IsNews(i, "job-failed", "db", $"job {i}: full")));
        Assert.True(IsNews(40, "job-failed", "db", "job 40: another cause"));
        Assert.True(IsNews(40, "job-failed", "db2", "job 41: full"));
        Assert.True(IsNews(40, "quorum-lost", "db", "lost") && IsNews(40, "quorum-lost", "db", "lost"));
    }

    private Func<bool> Taken(string text) => () => _taken.Contains(text, StringComparer.Ordinal);

    // One run of a daemon, with a courier unless there is nothing to wait for.
    private async Task RunAsync(string[] texts, Func<bool>? until)
    {
        var audit = new AuditLog(_temp.Root, new AuditLimits(), TimeProvider.System);
        var events = new RecentEvents(TimeProvider.System, audit.Add);
        events.Add(EventKinds.Attached, "db", "a note");
        Array.ForEach(texts, text => events.Add(EventKinds.LinkBroken, "db", text));
        audit.Open("a", 1);
        if (until is not null)
        {
            using var ending = new CancellationTokenSource();
            Task running = Task.Run(() => new NotificationSender(
                "it", this, new PositionFile(Positions, new Uri("/receiver")),
                new NotificationContext(
                    "c", "a", EventSeverity.Warning, audit, events, NullLogger.Instance, _time,
                    _ => throw new InvalidOperationException("no event of these tests depends on a node")))
                .RunAsync(ending.Token));
            await Wait.UntilAsync(until);
            await ending.CancelAsync();
            _ = await Assert.ThrowsAnyAsync<OperationCanceledException>(() => running);
        }

        await audit.CloseAsync();
    }
}
