using Ublk.Replication.Runtime.Relaying;
using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Tests.Simulation.Cluster;

/// <content>The production relay, between the backlogs and the sessions.</content>
internal sealed partial class PrimaryHost : IRelayEffects
{
    private readonly WriteRelay _relay;

    bool IRelayEffects.IsOpen(int place) => OpenTo(place) is not null;

    void IRelayEffects.Transmit<T>(int place, in T message, in IoBuffer payload)
    {
        Transmit(place, message, payload);
        _world.Memory.Return(payload);
    }

    IoBuffer IRelayEffects.Share(in IoBuffer payload) => _world.Memory.Copy(payload.Span);

    void IRelayEffects.Release(in IoBuffer payload) => _world.Memory.Return(payload);

    long? IRelayEffects.FullRateOf(int place) =>
        OpenTo(place) is null || _hosts[place] is null || _hosts[place] == _local
            ? null : _world.Options.FullLinkRate;

    (VolumeId Volume, ReplicaId Replica) IRelayEffects.NameOf(int place) =>
        (_world.Volume, _hosts[place]!.Member.Replica);

    // The caller keeps the payload.
    private void Forward<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        if (OpenTo(place) is null)
        {
            return;
        }

        if (_relay.IsOn)
        {
            IoBuffer copy = payload.LengthBytes > 0 ? _world.Memory.Copy(payload.Span) : default;
            _relay.Send(place, message, copy, Now);
        }
        else
        {
            Transmit(place, message, payload);
        }
    }

    private void Transmit<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        CheckOrder(place, message);
        if (payload.LengthBytes > 0)
        {
            _sessions[place]!.Send(message, payload);
        }
        else
        {
            _sessions[place]!.Send(message);
        }
    }
}
