using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>The replica's side of one session with a peer.</summary>
internal interface IReplicaSession
{
    /// <summary>Sends a message without payload.</summary>
    void Answer<T>(in T message) where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Sends a message with payload.</summary>
    /// <param name="payload">A share of the payload; ownership passes to the session.</param>
    /// <typeparam name="T">Type of the message.</typeparam>
    void Answer<T>(in T message, in IoBuffer payload) where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Ends the session; the replica gets no further calls for it.</summary>
    void End(CloseReason reason, string text);
}
