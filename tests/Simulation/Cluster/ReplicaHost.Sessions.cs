using Ublk.Replication.Replica;
using Ublk.Tests.Simulation.Network;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The messages that the replica sends.</content>
internal sealed partial class ReplicaHost
{
    // The memory that the process has rented for answers, and not yet sent.
    private readonly List<IoBuffer> _answers = [];

    bool IReplicaEffects.TryRent(int lengthBytes, out IoBuffer buffer)
    {
        bool isRented = _world.TryRentAnswer(lengthBytes, out buffer);
        _answers.AddRange(isRented && lengthBytes > 0 ? [buffer] : []);
        return isRented;
    }

    void IReplicaEffects.Return(in IoBuffer buffer) => _world.Memory.Return(GivenAway(buffer));

    void IReplicaEffects.Send<T>(int session, in T message)
    {
        Watch.Sends(message);
        if (_sessions.TryGetValue(session, out SessionEnd? end))
        {
            end.Send(message);
        }
    }

    void IReplicaEffects.Send<T>(int session, in T message, in IoBuffer payload)
    {
        if (_sessions.TryGetValue(session, out SessionEnd? end))
        {
            end.SendRented(message, GivenAway(payload));
        }
        else
        {
            _world.Memory.Return(GivenAway(payload));
        }
    }

    void IReplicaEffects.Close(int session, CloseReason reason, string text)
    {
        _world.Note($"replica {Place} closes {session}: {reason}, {text}");
        if (_sessions.Remove(session, out SessionEnd? end))
        {
            EndRelay(session);
            end.Close();
        }
    }

    private IoBuffer GivenAway(IoBuffer buffer)
    {
        _ = _answers.RemoveAll(rented => rented.Span.Overlaps(buffer.Span));
        return buffer;
    }
}
