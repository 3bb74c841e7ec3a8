using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <summary>The link to an empty place, or to a replica of unknown location.</summary>
internal sealed class NoLink : IReplicaLink
{
    public static readonly NoLink Instance = new();

    public bool IsOpen => false;

    public bool CanOpen => false;

    public bool CanPunch => true; // An empty place must not prevent fast zeroing.

    public void Open() => throw new InvalidOperationException("this place has no reachable replica");

    public void Send<T>(in T message) where T : struct, IMessage<T>, allows ref struct => Open();

    public void Send<T>(in T message, in IoBuffer payload)
        where T : struct, IMessage<T>, allows ref struct => Open();

    public void Close(CloseReason reason, string text)
    {
    }

    public bool TryDeliver(int place, WriterDriver writer) => false;
}
