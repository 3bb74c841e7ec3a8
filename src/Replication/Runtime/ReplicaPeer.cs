using System.Diagnostics.CodeAnalysis;
using Microsoft.AspNetCore.Connections;
using Ublk.Replication.Pacing;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;
using Ublk.Wire.Sessions;

namespace Ublk.Replication.Runtime;

/// <summary>
/// One connection from another node: a writer's, or that of a peer that passes payloads on. Its first message
/// selects a replica, to which it then stays bound. Used on the loop's thread.
/// </summary>
internal sealed class ReplicaPeer : ISessionHandler, ISessionMemory, IReplicaSession
{
    private readonly ReplicaServer _server;
    private readonly Action _onOpened;
    private IncomingBulk? _bulk;
    private Epoch _epoch;
    private ServedReplica? _replica;
    private RelayInbox? _inbox;
    private RelayOutbox? _outbox;
    private int _number;
    private bool _isRelay;
    private bool _hasLeft;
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

    /// <summary>The selected replica; null before the first message.</summary>
    public ServedReplica? Replica => _replica;

    private Session Session { get; }

    private ulong Applied => _replica!.Replica.Driver!.Machine.Applied;

    /// <summary>Runs the session. Afterwards, nothing of it holds the replica's memory.</summary>
    public async Task<SessionEnd> RunAsync()
    {
        SessionEnd end = await Session.RunAsync().ConfigureAwait(false);
        if (_outbox is { } outbox)
        {
            await outbox.Closed.ConfigureAwait(false);
        }

        return end;
    }

    public void OnTick(long now)
    {
        Session.OnTick(now);
        _outbox?.OnTick();
    }

    public void Close(CloseReason reason, string text)
    {
        Session.Close(reason, text);
        Leave();
    }

    void IReplicaSession.Answer<T>(in T message)
    {
        if (Session.Understands(T.Kind))
        {
            TellOfPause(T.Kind);
            Session.Send(message);
            FlushLater();
        }
    }

    void IReplicaSession.Answer<T>(in T message, in IoBuffer payload)
    {
        TellOfPause(T.Kind);
        Session.Send(message, payload);
        FlushLater();
    }

    void IReplicaSession.End(CloseReason reason, string text)
    {
        _number = 0;
        Close(reason, text);
    }

    void ISessionHandler.OnOpened(Session session) => _onOpened();

    void ISessionHandler.OnMessage(Session session, scoped in MessageHead head, in IoBuffer payload)
    {
        if (_replica is null && !TryOpen(head))
        {
            return;
        }

        if (_isRelay)
        {
            OnRelayed(head, payload);
            return;
        }

        EventDispatcher turn = _replica!.Turn;
        turn.Begin();
        _isReceiving = true;
        switch (head.Kind)
        {
            case MessageKind.Relay:
                _outbox!.OnRelay(head.Read<Relay>());
                break;
            case MessageKind.WriteHead:
                OnWriteHead(head.Read<WriteHead>().Write);
                break;
            default:
                Deliver(head, payload);
                break;
        }

        turn.End();
        _isReceiving = false;
    }

    void ISessionHandler.OnEnded(Session session, SessionEnd end)
    {
        if (_replica is null)
        {
            return;
        }

        _replica.Turn.Begin();
        Leave();
        if (!_isRelay)
        {
            _replica.Replica.Driver?.OnSessionEnded(_number);

            // The writer saw the replica fail a request.
            _replica.Replica.MustReopen |= end is { Cause: SessionEndCause.Peer, Reason: CloseReason.Failed };
        }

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

    private void Deliver(scoped in MessageHead head, in IoBuffer payload)
    {
        if (head.Kind == MessageKind.Write)
        {
            Write write = head.Read<Write>();
            _replica!.Inbox = _inbox;
            _inbox!.OnWrite(write.Sequence);
            _outbox!.OnWrite(write, payload);
            _bulk!.OnWrite(write.Sequence.Value, head.PayloadBytes, Applied);
        }

        _replica!.Replica.Driver!.OnMessage(_number, head, payload);
    }

    // The replica sees the message that the writer would have sent without the relay.
    private void OnWriteHead(in Write write)
    {
        if (!_inbox!.TryTake(write, out IoBuffer payload))
        {
            Close(CloseReason.ProtocolError, $"no peer has passed on operation {write.Sequence}");
            _replica!.Replica.Driver!.OnSessionEnded(_number);
            return;
        }

        Span<byte> head = stackalloc byte[MessageLimits.MaxHeadBytes];
        Deliver(MessageParser.Parse(head[..MessageWriter.Write(write, head)]), payload);
    }

    private void OnRelayed(scoped in MessageHead head, in IoBuffer payload)
    {
        bool isWrite = head.Kind == MessageKind.Write;
        if (payload.LengthBytes > 0 &&
            !(isWrite && _replica!.Inbox?.TryKeep(head.Read<Write>(), payload) == true))
        {
            _replica!.Memory.Return(payload);
        }

        if (!isWrite && head.Kind != MessageKind.Relay)
        {
            Close(CloseReason.ProtocolError, $"a peer may not pass on {head.Kind}");
        }
    }

    // However the session ends: one that this side has closed does not call OnEnded.
    private void Leave()
    {
        if (_replica is null || _hasLeft)
        {
            return;
        }

        _hasLeft = true;
        _replica.SessionCount--;
        _replica.Inbox = _replica.Inbox == _inbox ? null : _replica.Inbox;
        _bulk?.End();
        _inbox?.Clear();
        _outbox?.CloseLink();
    }

    // Before the reply, so that the writer pauses before that lets it send more.
    private void TellOfPause(MessageKind reply)
    {
        long pauseNs = reply switch
        {
            MessageKind.Applied => _bulk!.OnApplied(Applied, _server.Now),
            MessageKind.Copied or MessageKind.CopyChunk => _bulk!.OnPiece(_server.Now),
            _ => 0,
        };
        if (pauseNs > 0)
        {
            Session.Send(new Congested(_epoch, (uint)pauseNs));
        }
    }

    private bool TryOpen(scoped in MessageHead head)
    {
        if (head.Kind == MessageKind.Relay)
        {
            Relay relay = head.Read<Relay>();
            _isRelay = true;
            return TrySelect(relay.Volume, relay.Replica);
        }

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

        if (!TrySelect(open.Volume, open.Replica))
        {
            return false;
        }

        _bulk = new IncomingBulk(_replica.Contention);
        _epoch = open.Epoch;
        _outbox = _server.OutboxOf(_replica);
        var quota = new RelayQuota(_replica.Memory.Incoming!.CapacityBytes);
        _inbox = new RelayInbox(_epoch, quota, _replica.Memory.Return, relayed =>
        {
            Session.Send(relayed);
            Session.Flush();
        });
        _number = _replica.Replica.Driver!.Open(this);
        return true;
    }

    [MemberNotNullWhen(true, nameof(_replica))]
    private bool TrySelect(VolumeId volume, ReplicaId replica)
    {
        ServedReplica? found = _server.Find(volume, replica);
        if (found is not { Replica.Driver.IsStopped: false })
        {
            Session.Close(
                CloseReason.UnknownReplica,
                found is null ? $"its node has not loaded replica {replica} yet, or has removed it"
                    : $"its node cannot use the replica's files: {found.Problem ?? "they are being opened"}");
            return false;
        }

        _replica = found;
        _replica.SessionCount++;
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
