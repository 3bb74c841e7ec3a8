using Microsoft.AspNetCore.Connections;
using Ublk.Replication.Pacing;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;

namespace Ublk.Replication.Runtime;

/// <summary>
/// One connection from another node. Its first message selects a replica, to which it then stays bound. Used
/// on the loop's thread.
/// </summary>
internal sealed class ReplicaPeer : ISessionHandler, ISessionMemory, IReplicaSession
{
    private readonly ReplicaServer _server;
    private readonly Action _onOpened;
    private IncomingBulk? _bulk;
    private Epoch _epoch;
    private ServedReplica? _replica;
    private int _number;
    private bool _isReceiving;

    /// <summary>Creates the peer; nothing is sent until the session runs.</summary>
    /// <param name="connection">The connection; owned from now on.</param>
    /// <param name="onOpened">Called when the peer has identified itself.</param>
    public ReplicaPeer(
        ReplicaServer server, ConnectionContext connection, SessionOptions options, Action onOpened)
    {
        _server = server;
        _onOpened = onOpened;
        Session = new Session(connection, options, this, this);
    }

    /// <summary>The session.</summary>
    public Session Session { get; }

    /// <summary>The selected replica; null before the first message.</summary>
    public ServedReplica? Replica => _replica;

    private ulong Applied => _replica!.Replica.Driver!.Machine.Applied;

    void IReplicaSession.Answer<T>(in T message)
    {
        TellOfPause(T.Kind);
        Session.Send(message);
        FlushLater();
    }

    void IReplicaSession.Answer<T>(in T message, in IoBuffer payload)
    {
        TellOfPause(T.Kind);
        Session.Send(message, payload);
        FlushLater();
    }

    SessionFeatures IReplicaSession.Features => (SessionFeatures)Session.Features;

    void IReplicaSession.End(CloseReason reason, string text)
    {
        _number = 0;
        Session.Close(reason, text);
    }

    void ISessionHandler.OnOpened(Session session) => _onOpened();

    void ISessionHandler.OnMessage(Session session, scoped in MessageHead head, in IoBuffer payload)
    {
        if (_replica is null && !TryOpen(head))
        {
            return;
        }

        EventDispatcher turn = _replica!.Turn;
        turn.Begin();
        _isReceiving = true;
        if (head.Kind == MessageKind.Write && Has(SessionFeatures.Congestion))
        {
            _bulk!.OnWrite(head.Read<Write>().Sequence.Value, head.PayloadBytes, Applied);
        }

        _replica.Replica.Driver!.OnMessage(_number, head, payload);
        turn.End();
        _isReceiving = false;
    }

    void ISessionHandler.OnEnded(Session session, SessionEnd end)
    {
        if (_replica is null)
        {
            return;
        }

        _bulk!.End();
        _replica.SessionCount--;
        _replica.Turn.Begin();
        _replica.Replica.Driver?.OnSessionEnded(_number);

        // The writer saw the replica fail a request.
        _replica.Replica.MustReopen |= end is { Cause: SessionEndCause.Peer, Reason: CloseReason.Failed };
        _replica.Turn.End();
    }

    bool ISessionMemory.TryRent(int lengthBytes, out IoBuffer buffer)
    {
        if (_replica is not null)
        {
            return _replica.Memory.Incoming!.TryRent(lengthBytes, out buffer);
        }

        // No payload is allowed before a replica is selected.
        Session.Close(CloseReason.ProtocolError, ReplicaServer.MustOpen);
        buffer = default;
        return false;
    }

    void ISessionMemory.Wait(IPayloadWaiter waiter)
    {
        // Heartbeats and writes must not wait in the connection for the memory of pieces that are held back.
        _replica!.Replica.Driver?.HurryCopies();
        _replica.Memory.Incoming!.Wait(waiter);
    }

    void ISessionMemory.Return(in IoBuffer buffer) => _replica!.Memory.Return(buffer);

    private bool Has(SessionFeatures feature) => (Session.Features & (ulong)feature) != 0;

    // Before the reply, so that the writer pauses before that lets it send more. An older writer would slow
    // only its host for the pieces of a copy.
    private void TellOfPause(MessageKind reply)
    {
        long pauseNs = reply switch
        {
            MessageKind.Applied => _bulk!.OnApplied(Applied, _server.Now),
            MessageKind.Copied or MessageKind.CopyChunk when Has(SessionFeatures.Changes) =>
                _bulk!.OnPiece(_server.Now),
            _ => 0,
        };
        if (pauseNs > 0)
        {
            Session.Send(new Congested(_epoch, (uint)pauseNs));
        }
    }

    private bool TryOpen(scoped in MessageHead head)
    {
        if (head.Kind != MessageKind.OpenSession)
        {
            Session.Close(CloseReason.ProtocolError, ReplicaServer.MustOpen);
            return false;
        }

        OpenSession open = head.Read<OpenSession>();
        if (open.Role == SessionRole.Writer && open.Writer.Node != Session.Peer)
        {
            Session.Close(
                CloseReason.NotTrusted,
                $"node {Session.Peer} speaks for a writer of node {open.Writer.Node}");
            return false;
        }

        ServedReplica? found = _server.Find(open.Volume, open.Replica);
        if (found is not { Replica.Driver: { IsStopped: false } driver })
        {
            Session.Close(
                CloseReason.UnknownReplica,
                found is null ? $"its node has not loaded replica {open.Replica} yet, or has removed it"
                    : $"its node cannot use the replica's files: {found.Problem ?? "they are being opened"}");
            return false;
        }

        _replica = found;
        _bulk = new IncomingBulk(found.Contention);
        _epoch = open.Epoch;
        _replica.SessionCount++;
        _number = driver.Open(this);
        return true;
    }

    // Messages sent while handling a received one go out with the session's own flush.
    private void FlushLater()
    {
        if (!_isReceiving)
        {
            _replica!.Turn.FlushAtEnd(Session);
        }
    }
}
