using Microsoft.AspNetCore.Connections;
using Ublk.Uring;
using Ublk.Wire;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>
/// One connection over which a replica passes payloads on to another. It never waits and never repeats: the
/// writer itself sends what does not arrive. Used on the loop's thread.
/// </summary>
/// <param name="source">The replica whose memory holds the payloads.</param>
internal sealed class RelayLink(Loop loop, ServedReplica source, ReplicaId target)
    : ISessionHandler, ISessionMemory
{
    // It bounds every wait of the session too, and outlasts the writer's first pauses.
    private const long IdleLimitNs = 3_000_000_000;

    private readonly RelayQuota _quota = new(source.Memory.Incoming!.CapacityBytes);
    private ConnectionContext? _connection;
    private Session? _session;
    private Task _run = Task.CompletedTask;
    private long _usedAt = loop.NowNs;
    private bool _isClosed;

    public ReplicaId Target => target;

    /// <summary>Whether no payload has left for a long time.</summary>
    public bool IsIdle => loop.NowNs - _usedAt > IdleLimitNs;

    public void Connect(ReplicaPeerOptions peer) =>
        Background.Start("connection for relayed writes", Task.Run(() => ConnectAsync(peer)));

    /// <summary>Passes a write on if it can, within the source's turn. The caller keeps its share.</summary>
    public void Offer(in Relay relay, in Write write, in IoBuffer payload)
    {
        if (_session is { Stage: SessionStage.Open } session && _quota.TryAdd(payload))
        {
            source.Memory.Share(payload);
            session.Send(relay);
            session.Send(write, payload);
            source.Turn.FlushAtEnd(session);
        }
    }

    /// <returns>Completes when it holds no payload.</returns>
    public Task Close()
    {
        _isClosed = true;
        if (!_run.IsCompleted)
        {
            _connection!.Abort(new ConnectionAbortedException("no more writes are relayed"));
        }

        return _run;
    }

    void ISessionHandler.OnOpened(Session session)
    {
    }

    void ISessionHandler.OnMessage(Session session, scoped in MessageHead head, in IoBuffer payload) =>
        Refuse();

    void ISessionHandler.OnEnded(Session session, SessionEnd end)
    {
    }

    bool ISessionMemory.TryRent(int lengthBytes, out IoBuffer buffer)
    {
        Refuse();
        buffer = default;
        return false;
    }

    void ISessionMemory.Wait(IPayloadWaiter waiter)
    {
    }

    void ISessionMemory.Return(in IoBuffer buffer)
    {
        _usedAt = loop.NowNs;
        _quota.Remove(buffer);
        source.Memory.Return(buffer);
    }

    private void Refuse() => _session!.Close(CloseReason.ProtocolError, "relayed writes have no reply");

    private async Task ConnectAsync(ReplicaPeerOptions peer)
    {
        ConnectionContext? unused = null;
        try
        {
            unused = await peer.Factory.ConnectAsync(peer.EndPoint).ConfigureAwait(false);
            if (await loop.InvokeAsync(() => TryBegin(unused, peer.Session)).ConfigureAwait(false))
            {
                return;
            }
        }
        catch (Exception failure) when (PeerConnector.IsExpected(failure) || failure is LoopFullException)
        {
            // The writer reports a replica that cannot be reached.
        }

        if (unused is not null)
        {
            unused.Abort();
            await unused.DisposeAsync().ConfigureAwait(false);
        }
    }

    private bool TryBegin(ConnectionContext connection, SessionOptions options)
    {
        if (!_isClosed)
        {
            (_connection, _session) = (connection, new Session(connection, options, this, this));
            _run = Background.WatchAsync("session for relayed writes", _session.RunAsync());
        }

        return !_isClosed;
    }
}
