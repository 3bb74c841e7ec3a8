using Ublk.Replication.Replica;
using Ublk.Replication.Runtime.Relaying;
using Ublk.Tests.Simulation.Judge;
using Ublk.Tests.Simulation.Network;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>Passes payloads on to another replica, and keeps others in the production inbox.</content>
internal sealed partial class ReplicaHost
{
    private readonly Dictionary<int, RelayingWriter> _writers = [];
    private readonly HashSet<int> _passing = [];
    private RelayInbox? _inbox;

    // Returns whether the machine is to see the message.
    private bool TakeRelayed(int number, SessionEnd session, in MessageHead head, in IoBuffer payload)
    {
        if (head.Kind == MessageKind.OpenSession && _world.Options.FullLinkRate is not null)
        {
            // Without room, every payload is dropped here.
            var quota = new RelayQuota(session.Id % 5 == 0 ? 0 : 16 << 20);
            _writers[number] = new RelayingWriter(new RelayInbox(
                head.Read<OpenSession>().Epoch, quota, _world.Memory.Return, told => session.Send(told)));
        }

        if (_writers.TryGetValue(number, out RelayingWriter? writer))
        {
            return OnWriterMessage(number, writer, head, payload);
        }

        if (head.Kind == MessageKind.Relay && head.Read<Relay>().Replica != Member.Replica)
        {
            ((IReplicaEffects)this).Close(number, CloseReason.WrongConfiguration, "it is another replica");
        }
        else if (head.Kind == MessageKind.Relay)
        {
            _ = _passing.Add(number);
        }
        else if (!_passing.Contains(number))
        {
            return true;
        }
        else if (_inbox?.TryKeep(head.Read<Write>(), payload) != true)
        {
            _world.Memory.Return(payload);
        }

        return false;
    }

    private bool OnWriterMessage(int number, RelayingWriter writer, in MessageHead head, in IoBuffer payload)
    {
        switch (head.Kind)
        {
            case MessageKind.Relay:
                OnRelay(writer, head.Read<Relay>());
                return false;
            case MessageKind.WriteHead:
                Write write = head.Read<WriteHead>().Write;
                if (!writer.Inbox.TryTake(write, out IoBuffer kept))
                {
                    throw new HistoryException($"no peer has passed on {write.Sequence} to replica {Place}");
                }

                _world.RelayedWrites++;
                OnWrite(writer, write, kept);
                byte[] bytes = new byte[MessageLimits.MaxHeadBytes];
                int length = MessageWriter.Write(write, bytes);
                Machine!.OnMessage(number, MessageParser.Parse(bytes.AsSpan(0, length)), kept, Now);
                return false;
            case MessageKind.Write:
                OnWrite(writer, head.Read<Write>(), payload);
                return true;
            default:
                return true;
        }
    }

    private void OnRelay(RelayingWriter writer, Relay relay)
    {
        if (relay.Replica != writer.Asked.Replica || writer.Link is not { IsOpen: true })
        {
            writer.CloseLink();
            writer.Link = _world.Network.Open(_node.Index, _world.Homes[relay.Replica], writer);
        }

        (writer.Asked, writer.PassesNext) = (relay, true);
    }

    private void OnWrite(RelayingWriter writer, in Write write, in IoBuffer payload)
    {
        _inbox = writer.Inbox;
        writer.Inbox.OnWrite(write.Sequence);

        // The link has no room for some.
        if (writer is { PassesNext: true, Link: { Peer: not null } link } && payload.LengthBytes > 0 &&
            write.Sequence.Value % 23 != 0)
        {
            link.Send(writer.Asked);
            link.Send(write, payload);
        }

        writer.PassesNext = false;
    }

    private void EndRelay(int number)
    {
        _ = _passing.Remove(number);
        if (_writers.Remove(number, out RelayingWriter? writer))
        {
            _inbox = _inbox == writer.Inbox ? null : _inbox;
            writer.Inbox.Clear();
            writer.CloseLink();
        }
    }

    private void ForgetSessions()
    {
        foreach (int number in _sessions.Keys)
        {
            EndRelay(number);
        }

        _sessions.Clear();
    }

    // The session of a writer, and the link over which its payloads are passed on. That has no replies.
    private sealed class RelayingWriter(RelayInbox inbox) : ISessionHandler
    {
        public RelayInbox Inbox => inbox;

        public Relay Asked { get; set; }

        public bool PassesNext { get; set; }

        public SessionEnd? Link { get; set; }

        public void CloseLink()
        {
            if (Link is { Peer: not null, IsAlive: true })
            {
                Link.Close();
            }

            Link = null;
        }

        public void OnOpened(SessionEnd session)
        {
            if (session != Link)
            {
                session.Close();
            }
        }

        public void OnMessage(SessionEnd session, in MessageHead head, in IoBuffer payload) =>
            throw new HistoryException($"{head.Kind} in reply to a payload that was passed on");

        public void OnEnded(SessionEnd session)
        {
        }
    }
}
