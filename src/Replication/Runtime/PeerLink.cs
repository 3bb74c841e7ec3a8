using System.Net;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Connections.Features;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The link from a writer to a replica on another node. A connector maintains a connection that has completed
/// its handshake; the writer opens a replica session over it when needed, one per connection. Used on the
/// loop's thread, and its connections must belong to that loop.
/// </summary>
internal sealed class PeerLink : IReplicaLink, ISessionHandler, ISessionMemory, IAsyncDisposable
{
    // Breaks deadlocks: waiting for memory means waiting for other replicas, which may wait for this one.
    private const long MemoryLimitNs = 5_000_000_000;

    // A replica that leaves the stream again and again is in sync for moments in between.
    private const long RemembersSlowNs = 60_000_000_000;

    private readonly Loop _loop;
    private readonly EventDispatcher _turn;
    private readonly VolumeMemory _memory;
    private readonly ReplicaPeerOptions _peer;
    private readonly PeerConnector _connector;
    private WriterDriver? _writer;
    private int _place;
    private Session? _running;
    private TaskCompletionSource? _opened;
    private LinkSampler? _watch;
    private (long BytesPerSecond, long At)? _slow;
    private bool _hasSentPayload;
    private bool _isThere;
    private bool _hasEnded;
    private bool _isReceiving;
    private long _waitsSince = long.MaxValue;
    private Task _run = Task.CompletedTask;

    /// <summary>Creates the link; it does not connect before <see cref="Start"/>.</summary>
    /// <param name="loop">The loop that owns the factory's connections.</param>
    public PeerLink(
        ReplicaPeerOptions peer, Loop loop, EventDispatcher turn, VolumeMemory memory, TimeProvider time)
    {
        _loop = loop;
        _turn = turn;
        _memory = memory;
        _peer = peer;
        EndPoint = peer.EndPoint;
        _connector = new PeerConnector(peer.Connector, peer.Factory, peer.EndPoint, Begin, time);
    }

    /// <summary>Where the replica is.</summary>
    public EndPoint EndPoint { get; }

    /// <inheritdoc/>
    public bool IsOpen { get; private set; }

    /// <inheritdoc/>
    public bool CanOpen => _isThere && !IsOpen && !_hasEnded;

    /// <summary>Called when a session can be opened.</summary>
    public Action? OnReachable { get; init; }

    /// <summary>The state of the connection. Any thread.</summary>
    public PeerSnapshot Snapshot => _connector.Snapshot;

    /// <summary>The replica at its other end.</summary>
    public required (VolumeId Volume, ReplicaId Id) Replica { get; init; }

    /// <inheritdoc cref="LinkSampler.LimitAt"/>
    public long? FullBytesPerSecond => _watch?.LimitAt(_loop.NowNs);

    /// <inheritdoc cref="VolumePlaceStatus.SlowLinkBytesPerSecond"/>
    public long? SlowBytesPerSecond =>
        _loop.NowNs - _slow?.At < RemembersSlowNs ? _slow?.BytesPerSecond : null;

    /// <summary>Begins to connect.</summary>
    public void Start(int place, WriterDriver writer)
    {
        _place = place;
        _writer = writer;
        _connector.Start();
    }

    /// <summary>Checks timeouts.</summary>
    public void OnTick()
    {
        _running?.OnTick(_loop.NowNs);
        _hasSentPayload = _hasSentPayload && IsOpen && _watch?.Step(_loop.NowNs) == true;
        if (_waitsSince < _loop.NowNs - MemoryLimitNs)
        {
            _waitsSince = long.MaxValue;
            LoseSession(CloseReason.Overloaded, "there was no memory for an answer");
        }
    }

    /// <summary>
    /// Stops reconnecting, closes the session, and waits until no I/O is in flight. Any thread.
    /// </summary>
    public async ValueTask DisposeAsync()
    {
        await _connector.DisposeAsync().ConfigureAwait(false);
        Task run = await _loop.InvokeAsync(() =>
        {
            _running?.Close(CloseReason.Shutdown, "the volume is closed");
            _isThere = false;
            return _run;
        }).ConfigureAwait(false);
        await run.ConfigureAwait(false);
        _ = await _loop.InvokeAsync(() => _running = null).ConfigureAwait(false);
    }

    /// <inheritdoc/>
    public bool CanPunch => false; // The protocol does not report this.

    /// <inheritdoc/>
    public void Open() => IsOpen = true;

    /// <inheritdoc/>
    public void Send<T>(in T message) where T : struct, IMessage<T>, allows ref struct
    {
        if (_running!.Understands(T.Kind))
        {
            _running!.Send(message);
            _running.IsCorked = false;
            FlushLater();
        }
    }

    /// <inheritdoc/>
    public void Send<T>(in T message, in IoBuffer payload) where T : struct, IMessage<T>, allows ref struct
    {
        _running!.Send(message, payload);
        _hasSentPayload = true;
        _running.IsCorked &= typeof(T) == typeof(Write);
        FlushLater();
    }

    /// <summary>Lets writes wait, or sends them. A message of another kind sends them too.</summary>
    public void Cork(bool isCorked)
    {
        if (IsOpen && _running!.IsCorked != isCorked)
        {
            _running.IsCorked = isCorked;
            FlushLater();
        }
    }

    /// <inheritdoc/>
    public void Close(CloseReason reason, string text)
    {
        if (IsOpen)
        {
            if (reason == CloseReason.Overloaded && _watch?.LastLimitAt(_loop.NowNs) is { } limit)
            {
                _slow = (limit, _loop.NowNs);
            }

            LoseSession(reason, text);
        }
    }

    /// <inheritdoc/>
    public bool TryDeliver(int place, WriterDriver writer)
    {
        if (!_hasEnded)
        {
            return false;
        }

        _hasEnded = false;
        writer.OnSessionEnded(place);
        return true;
    }

    void ISessionHandler.OnOpened(Session session)
    {
        _turn.Begin();
        _isThere = true;
        _opened?.TrySetResult();
        OnReachable?.Invoke();
        _turn.End();
    }

    void ISessionHandler.OnMessage(Session session, scoped in MessageHead head, in IoBuffer payload)
    {
        if (!IsOpen)
        {
            // No request has been sent yet.
            session.Close(CloseReason.ProtocolError, $"{head.Kind} before a session was opened");
            _isThere = false;
            if (payload.LengthBytes > 0)
            {
                _memory.Return(payload);
            }

            return;
        }

        _turn.Begin();
        _isReceiving = true;
        _writer!.OnMessage(_place, head, payload);
        _turn.End();
        _isReceiving = false;
    }

    void ISessionHandler.OnEnded(Session session, SessionEnd end)
    {
        _turn.Begin();
        _isThere = false;
        _hasEnded = IsOpen;
        IsOpen = false;
        _turn.End();
    }

    bool ISessionMemory.TryRent(int lengthBytes, out IoBuffer buffer)
    {
        bool isRented = _memory.TryRentAnswer(lengthBytes, out buffer);
        _waitsSince = isRented ? long.MaxValue : Math.Min(_waitsSince, _loop.NowNs);
        return isRented;
    }

    void ISessionMemory.Wait(IPayloadWaiter waiter) => _memory.Answers.Wait(waiter);

    void ISessionMemory.Return(in IoBuffer buffer) => _memory.Return(buffer);

    // Messages sent while handling a received one go out with the session's own flush.
    private void FlushLater()
    {
        if (!_isReceiving)
        {
            _turn.FlushAtEnd(_running!);
        }
    }

    private void LoseSession(CloseReason reason, string text)
    {
        _turn.Begin();
        _running!.Close(reason, text);
        _isThere = false;
        _hasEnded |= IsOpen;
        IsOpen = false;
        _turn.End();
    }

    // On the thread pool.
    private PeerAttempt Begin(ConnectionContext connection)
    {
        var opened = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var ended = new TaskCompletionSource<SessionEnd>(TaskCreationOptions.RunContinuationsAsynchronously);
        if (!_loop.Post(() => Begin(connection, opened, ended)))
        {
            connection.Abort();
            var refused = new SessionEnd(SessionEndCause.Refused, CloseReason.Overloaded, "the loop is full");
            opened.SetException(new PeerRefusedException(refused));
        }

        return new PeerAttempt(
            opened.Task, ended.Task,
            () => connection.Abort(new ConnectionAbortedException("the peer's handshake timed out")));
    }

    private void Begin(
        ConnectionContext connection, TaskCompletionSource opened, TaskCompletionSource<SessionEnd> ended)
    {
        _opened = opened;
        _watch = connection.Features.Get<IConnectionSocketFeature>() is { } tcp ? new(tcp.Socket) : null;
        SessionOptions options = _peer.Session with { Peer = _peer.NodeNow?.Invoke() ?? _peer.Session.Peer };
        _running = new Session(connection, options, this, this);
        _run = Background.WatchAsync("session with a replica", RunAsync(_running, opened, ended));
    }

    private static async Task RunAsync(
        Session session, TaskCompletionSource opened, TaskCompletionSource<SessionEnd> ended)
    {
        SessionEnd end = await session.RunAsync().ConfigureAwait(false);
        _ = opened.TrySetException(new PeerRefusedException(end));
        _ = ended.TrySetResult(end);
    }
}

/// <summary>The identity and address of a replica on another node.</summary>
public sealed record ReplicaPeerOptions
{
    /// <summary>This node's identity, and the expected peer.</summary>
    public required SessionOptions Session { get; init; }

    /// <summary>Names the peer of each new session, if the replica may pass to another node.</summary>
    public Func<NodeId>? NodeNow { get; init; }

    /// <summary>Makes connections that belong to the volume's loop.</summary>
    public required IConnectionFactory Factory { get; init; }

    /// <summary>Where the node listens.</summary>
    public required EndPoint EndPoint { get; init; }

    /// <summary>The reconnect policy.</summary>
    public PeerConnectorOptions Connector { get; init; } = new();
}
