using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>What a <see cref="WriteRelay"/> needs from its driver. A place names a replica.</summary>
internal interface IRelayEffects
{
    bool IsOpen(int place);

    /// <summary>Sends a message over an open session.</summary>
    /// <param name="payload">A share of its payload, if any; ownership passes to the session.</param>
    void Transmit<T>(int place, in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Takes another share of a payload.</summary>
    IoBuffer Share(in IoBuffer payload);

    void Release(in IoBuffer payload);

    /// <summary>The bytes a second that the link to another node carries; null unless it is full.</summary>
    long? FullRateOf(int place);

    (VolumeId Volume, ReplicaId Replica) NameOf(int place);
}
