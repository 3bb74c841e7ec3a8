using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>A writer's links and memory, as its <see cref="WriteRelay"/> uses them.</summary>
internal sealed class RelayLinks(IReplicaLink[] links, VolumeMemory memory) : IRelayEffects
{
    public bool IsOpen(int place) => links[place].IsOpen;

    public void Transmit<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct
    {
        if (payload.LengthBytes == 0)
        {
            links[place].Send(message);
        }
        else
        {
            links[place].Send(message, payload);
        }
    }

    public IoBuffer Share(in IoBuffer payload)
    {
        memory.Share(payload);
        return payload;
    }

    public void Release(in IoBuffer payload) => memory.Return(payload);

    public long? FullRateOf(int place) =>
        links[place] is PeerLink { IsOpen: true } peer ? peer.FullBytesPerSecond : null;

    public (VolumeId Volume, ReplicaId Replica) NameOf(int place) => ((PeerLink)links[place]).Replica;
}
