using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Threading.Channels;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Time.Testing;
using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;
using Xunit;

namespace Ublk.Tests.Unit.Wire.Sessions;

public sealed class PeerConnectorTests : IConnectionFactory
{
    private static readonly SessionEnd s_lost = new(SessionEndCause.Lost, CloseReason.Failed, "it broke");
    private static readonly TimeSpan s_patience = TimeSpan.FromMinutes(3);

    private readonly CountedTime _time = new();
    private readonly Channel<TaskCompletionSource<ConnectionContext>> _attempts =
        Channel.CreateUnbounded<TaskCompletionSource<ConnectionContext>>();

    private TaskCompletionSource _opened = new();
    private TaskCompletionSource<SessionEnd> _ended = new();
    private int _givenUp;

    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint, CancellationToken cancellationToken = default)
    {
        var attempt = new TaskCompletionSource<ConnectionContext>(
            TaskCreationOptions.RunContinuationsAsynchronously);
        await _attempts.Writer.WriteAsync(attempt, cancellationToken);
        return await attempt.Task.WaitAsync(cancellationToken);
    }

    [Fact]
    public async Task ItConnectsUntilThePeerIsThereAndAgainWhenTheSessionHasEnded()
    {
        await using PeerConnector connector = Make();
        Assert.Equal(PeerStage.Stopped, connector.Snapshot.Stage);
        connector.Start();
        for (int failure = 1; failure <= 20; failure++)
        {
            // However often it failed, no pause is much longer than the longest.
            TaskCompletionSource<ConnectionContext> attempt = await NextAsync(TimeSpan.FromSeconds(3));
            Assert.Equal(failure, connector.Snapshot.Attempts);
            attempt.SetException(new SocketException((int)SocketError.ConnectionRefused));
        }

        Open(await NextAsync(TimeSpan.FromSeconds(3)));
        await Until(() => connector.Snapshot.Stage == PeerStage.Open);
        Assert.Null(connector.Snapshot.LastFailure);
        _time.Advance(TimeSpan.FromMinutes(1));
        TaskCompletionSource<SessionEnd> ended = _ended;
        (_opened, _ended) = (new(), new());
        ended.SetResult(s_lost);
        Open(await NextAsync(TimeSpan.Zero));
        await Until(() => connector.Snapshot.Stage == PeerStage.Open);
    }

    [Fact]
    public async Task APeerThatIsHeardOfIsTriedAtOnce()
    {
        await using PeerConnector connector = Make();
        connector.Start();
        for (int i = 0; i < 10; i++)
        {
            (await NextAsync(TimeSpan.FromSeconds(3))).SetException(new IOException("no way"));
        }

        await Until(() => connector.Snapshot.Stage == PeerStage.Pausing);
        Assert.Equal("no way", connector.Snapshot.LastFailure);
        connector.Hurry();
        Open(await NextAsync(TimeSpan.Zero));
        await Until(() => connector.Snapshot.Stage == PeerStage.Open);
    }

    [Fact]
    public async Task APeerThatSaysNothingIsGivenUpAndTriedAgain()
    {
        await using PeerConnector connector = Make();
        connector.Start();
        (await NextAsync(TimeSpan.Zero)).SetResult(HandConnection.WithoutPipes());
        _ = await NextAsync(2 * new PeerConnectorOptions().AttemptLimit);
        Assert.Equal(1, Volatile.Read(ref _givenUp));
    }

    // Otherwise two incompatible nodes would reconnect constantly.
    [Fact]
    public async Task APeerThatRefusesIsNotAskedWithoutEnd()
    {
        await using PeerConnector connector = Make();
        connector.Start();
        TaskCompletionSource<ConnectionContext> first = await NextAsync(TimeSpan.Zero);
        _opened.SetException(new PeerRefusedException(s_lost with { Text = "another cluster" }));
        first.SetResult(HandConnection.WithoutPipes());
        await Until(() => connector.Snapshot.Stage == PeerStage.Pausing);
        Assert.Equal("another cluster", connector.Snapshot.LastFailure);
        Assert.False(_attempts.Reader.TryRead(out _));
    }

    private PeerConnector Make() => new(
        new PeerConnectorOptions(), this, new IPEndPoint(IPAddress.Loopback, 1),
        _ => new PeerAttempt(_opened.Task, _ended.Task, () => Interlocked.Increment(ref _givenUp)), _time);

    private void Open(TaskCompletionSource<ConnectionContext> attempt)
    {
        _opened.SetResult();
        attempt.SetResult(HandConnection.WithoutPipes());
    }

    private static async Task Until(Func<bool> isSo)
    {
        using var late = new CancellationTokenSource(s_patience);
        while (!isSo())
        {
            late.Token.ThrowIfCancellationRequested();
            await Task.Yield();
        }
    }

    // Time advances only while a timer is due, so a slow machine does not change the result. The timer of
    // an attempt that has just failed may not be disposed yet, but it is longer than any pause.
    private async Task<TaskCompletionSource<ConnectionContext>> NextAsync(TimeSpan within)
    {
        var step = TimeSpan.FromMilliseconds(20);
        DateTimeOffset end = _time.GetUtcNow() + within;
        int idle = 0;
        await Until(() =>
        {
            if (++idle % 1000 == 0 && within > TimeSpan.Zero)
            {
                _time.AdvanceIfAnyIsDue(within, step);
                Assert.True(_time.GetUtcNow() <= end);
            }

            return _attempts.Reader.Count > 0;
        });
        return await _attempts.Reader.ReadAsync();
    }

    /// <summary>Knows the timers that have not fired.</summary>
    private sealed class CountedTime : FakeTimeProvider
    {
        private readonly ConcurrentDictionary<CountedTimer, TimeSpan> _dueTimes = [];

        // A timer must not count as due before it runs, or the clock would go on without it.
        private readonly Lock _lock = new();

        public void AdvanceIfAnyIsDue(TimeSpan within, TimeSpan step)
        {
            using Lock.Scope held = _lock.EnterScope();
            if (_dueTimes.Values.Any(due => due != Timeout.InfiniteTimeSpan && due <= within))
            {
                Advance(step);
            }
        }

        public override ITimer CreateTimer(
            TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            using Lock.Scope held = _lock.EnterScope();
            var timer = new CountedTimer(this);
            timer.Set(dueTime);
            timer.Inner = base.CreateTimer(
                _ =>
                {
                    timer.Set(Timeout.InfiniteTimeSpan);
                    callback(state);
                }, null, dueTime, period);
            return timer;
        }

        private sealed class CountedTimer(CountedTime time) : ITimer
        {
            public ITimer? Inner { get; set; }

            public void Set(TimeSpan dueTime) => time._dueTimes[this] = dueTime;

            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                using Lock.Scope held = time._lock.EnterScope();
                Set(dueTime);
                return Inner!.Change(dueTime, period);
            }

            public void Dispose()
            {
                Set(Timeout.InfiniteTimeSpan);
                Inner!.Dispose();
            }

            public ValueTask DisposeAsync()
            {
                Dispose();
                return default;
            }
        }
    }
}
