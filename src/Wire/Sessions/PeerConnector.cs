using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Polly;
using Polly.Retry;
using Polly.Timeout;

namespace Ublk.Wire.Sessions;

/// <summary>
/// Maintains one session with a peer. When the session ends it reconnects, first at once and then with
/// exponential backoff and jitter. Pauses last at most about a second, so that a returning peer is used soon.
/// Connecting and waiting run on the thread pool; the session runs on its connection's thread.
/// </summary>
public sealed class PeerConnector : IAsyncDisposable
{
    private readonly PeerConnectorOptions _options;
    private readonly IConnectionFactory _factory;
    private readonly EndPoint _endPoint;
    private readonly string _name;
    private readonly Func<ConnectionContext, PeerAttempt> _begin;
    private readonly TimeProvider _time;
    private readonly ResiliencePipeline _pipeline;
    private readonly CancellationTokenSource _stop = new();
    private readonly Lock _lock = new();
    private CancellationTokenSource? _wait;
    private PeerSnapshot _snapshot;
    private Task? _run;
    private int _shortLived;

    /// <summary>Nothing happens before <see cref="Start"/>.</summary>
    /// <param name="begin">
    /// Starts a session on its connection's thread and returns the attempt. Called on the thread pool.
    /// </param>
    public PeerConnector(
        PeerConnectorOptions options, IConnectionFactory factory, EndPoint endPoint,
        Func<ConnectionContext, PeerAttempt> begin, TimeProvider time)
    {
        _options = options;
        _factory = factory;
        _endPoint = endPoint;
        _name = endPoint.ToString() ?? "";
        _begin = begin;
        _time = time;
        _snapshot = new PeerSnapshot(PeerStage.Stopped, 0, time.GetUtcNow(), null);
        _pipeline = new ResiliencePipelineBuilder { TimeProvider = time }
            .AddRetry(new RetryStrategyOptions
            {
                ShouldHandle = outcome => ValueTask.FromResult(
                    outcome.Outcome.Exception is { } failure && IsExpected(failure)),
                BackoffType = DelayBackoffType.Exponential,
                UseJitter = true,
                Delay = options.FirstPause,
                MaxDelay = options.LongestPause,
                MaxRetryAttempts = int.MaxValue,
                OnRetry = retry =>
                {
                    Failed(retry.Outcome.Exception!);
                    return default;
                },
            })
            .AddTimeout(options.AttemptLimit)
            .Build();
    }

    /// <summary>The current state; readable from any thread.</summary>
    public PeerSnapshot Snapshot => Volatile.Read(ref _snapshot);

    /// <summary>Begins to connect.</summary>
    public void Start() => _run ??= Background.WatchAsync("connection to another node", Task.Run(RunAsync));

    /// <summary>Ends the current pause, because the peer is known to be up. Any thread.</summary>
    public void Hurry()
    {
        lock (_lock)
        {
            if (Snapshot.Stage == PeerStage.Pausing)
            {
                _wait?.Cancel();
            }
        }
    }

    /// <summary>Stops connecting. An open session must be closed by its owner.</summary>
    public async ValueTask DisposeAsync()
    {
        await _stop.CancelAsync().ConfigureAwait(false);
        if (_run is not null)
        {
            await _run.ConfigureAwait(false);
        }

        _stop.Dispose();
    }

    /// <summary>Whether an attempt has failed because of the network or the peer.</summary>
    public static bool IsExpected(Exception failure) => failure is
        SocketException or IOException or TimeoutRejectedException or PeerRefusedException or
        ConnectionAbortedException or AddressInUseException;

    private async Task RunAsync()
    {
        while (!_stop.IsCancellationRequested)
        {
            Tell(PeerStage.Connecting, Snapshot.Attempts, Snapshot.LastFailure);
            using var wait = CancellationTokenSource.CreateLinkedTokenSource(_stop.Token);
            lock (_lock)
            {
                _wait = wait;
            }

            try
            {
                PeerAttempt open = await _pipeline.ExecuteAsync(
                    static (self, token) => self.ConnectAsync(token), this, wait.Token).ConfigureAwait(false);
                long since = _time.GetTimestamp();
                Tell(PeerStage.Open, 0, null);
                SessionEnd end = await open.Ended.WaitAsync(_stop.Token).ConfigureAwait(false);
                WireMeters.Ended(_name, end.Reason);
                Tell(PeerStage.Connecting, 0, end.Text);
                await PauseAfterAsync(end, since, wait.Token).ConfigureAwait(false);
            }
            catch (OperationCanceledException)
            {
                // Cancelled by DisposeAsync or Hurry.
            }
            finally
            {
                lock (_lock)
                {
                    _wait = null;
                }
            }
        }

        Tell(PeerStage.Stopped, 0, Snapshot.LastFailure);
    }

    private async ValueTask<PeerAttempt> ConnectAsync(CancellationToken token)
    {
        Tell(PeerStage.Connecting, Snapshot.Attempts + 1, Snapshot.LastFailure);
        WireMeters.Attempt(_name);
        ConnectionContext connection = await _factory.ConnectAsync(_endPoint, token).ConfigureAwait(false);
        PeerAttempt attempt = _begin(connection);
        try
        {
            await attempt.Opened.WaitAsync(token).ConfigureAwait(false);
            return attempt;
        }
        catch (OperationCanceledException)
        {
            attempt.GiveUp();
            throw;
        }
    }

    // Backs off from a peer that accepts every connection and closes it at once. Reconnects immediately after
    // a long session, and after the shortest pause if the connection was lost.
    private async Task PauseAfterAsync(SessionEnd end, long since, CancellationToken token)
    {
        bool hasLasted = _time.GetElapsedTime(since) >= _options.LongestPause;
        _shortLived = hasLasted || end.Cause == SessionEndCause.Lost ? 0 : _shortLived + 1;
        if (hasLasted)
        {
            return;
        }

        Tell(PeerStage.Pausing, 0, Snapshot.LastFailure);
        TimeSpan pause = new Backoff(_options.FirstPause, _options.LongestPause).After(_shortLived + 1);
        await Task.Delay(pause, _time, token).ConfigureAwait(false);
    }

    private void Failed(Exception failure)
    {
        WireMeters.Failure(_name);
        Tell(
            PeerStage.Pausing, Snapshot.Attempts,
            failure is TimeoutRejectedException ? $"{_name} did not answer in time" : failure.Message);
    }

    private void Tell(PeerStage stage, int attempts, string? failure) => Volatile.Write(
        ref _snapshot, new PeerSnapshot(stage, attempts, _time.GetUtcNow(), failure));
}

/// <summary>Retry delays and timeout for connecting to a peer.</summary>
public sealed record PeerConnectorOptions
{
    /// <summary>Pause after the first failure; later ones grow.</summary>
    public TimeSpan FirstPause { get; init; } = TimeSpan.FromMilliseconds(50);

    /// <summary>Approximate longest pause: a returning peer is used within this time.</summary>
    public TimeSpan LongestPause { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Timeout of one attempt, including the handshakes. It is long, because a busy host would never finish
    /// handshakes that begin anew. The factory should give up sooner on a host that does not answer at all.
    /// </summary>
    public TimeSpan AttemptLimit { get; init; } = TimeSpan.FromSeconds(20);
}

/// <summary>The progress of one connection attempt.</summary>
/// <param name="Opened">
/// Completes after the handshake; fails with <see cref="PeerRefusedException"/> if either side refuses.
/// </param>
/// <param name="Ended">Completes when the session ends.</param>
/// <param name="GiveUp">Aborts the attempt on timeout.</param>
public sealed record PeerAttempt(Task Opened, Task<SessionEnd> Ended, Action GiveUp);

/// <summary>The state of the connection to a peer.</summary>
/// <param name="Attempts">Attempts since the connection was last open.</param>
/// <param name="Since">When this state began.</param>
/// <param name="LastFailure">
/// Why the last attempt or session ended; null while the connection is open.
/// </param>
public sealed record PeerSnapshot(PeerStage Stage, int Attempts, DateTimeOffset Since, string? LastFailure);

/// <summary>The stage of the connection to a peer.</summary>
public enum PeerStage : byte
{
    /// <summary>The connector is not running.</summary>
    Stopped,
    /// <summary>An attempt is under way.</summary>
    Connecting,
    /// <summary>Waiting before the next attempt.</summary>
    Pausing,
    /// <summary>There is a session.</summary>
    Open,
}

/// <summary>The peer or this side refused a session.</summary>
public sealed class PeerRefusedException(SessionEnd end) : Exception(end.Text)
{
    /// <summary>The reason.</summary>
    public SessionEnd End { get; } = end;
}
