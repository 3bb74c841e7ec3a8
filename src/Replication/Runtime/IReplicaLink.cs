using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>
/// The link from a writer to one replica: a series of sessions, each an ordered stream in both directions.
/// Messages in flight are dropped when a session ends. Used on the loop's thread.
/// </summary>
internal interface IReplicaLink
{
    /// <summary>Whether a session is open.</summary>
    bool IsOpen { get; }

    /// <summary>Whether no session is open and one can be opened.</summary>
    bool CanOpen { get; }

    /// <summary>Whether the replica is known to punch holes instead of writing zeros.</summary>
    bool CanPunch { get; }

    /// <summary>Opens the next session.</summary>
    void Open();

    /// <summary>Sends a message without payload over the open session.</summary>
    void Send<T>(in T message) where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Sends a message with payload over the open session.</summary>
    /// <param name="payload">A share of the payload; ownership passes to the link.</param>
    /// <typeparam name="T">Type of the message.</typeparam>
    void Send<T>(in T message, in IoBuffer payload) where T : struct, IMessage<T>, allows ref struct;

    /// <summary>Ends the session, if any; the writer is notified in its turn.</summary>
    void Close(CloseReason reason, string text);

    /// <summary>Delivers queued in-process messages, and the end of a session.</summary>
    /// <returns>Whether there was anything.</returns>
    bool TryDeliver(int place, WriterDriver writer);
}
