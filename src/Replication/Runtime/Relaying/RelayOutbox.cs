using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>Passes on the writes that one writer has marked. Used on the loop's thread.</summary>
/// <param name="findPeer">As <see cref="ReplicaServerOptions.FindPeer"/>.</param>
internal sealed class RelayOutbox(
    Loop loop, ServedReplica source, Func<VolumeId, ReplicaId, ReplicaPeerOptions?>? findPeer)
{
    private RelayLink? _link;
    private Relay? _next;

    /// <summary>Completes when the links that it has closed hold no payload.</summary>
    public Task Closed { get; private set; } = Task.CompletedTask;

    public void OnRelay(in Relay relay)
    {
        _next = relay;
        if (_link?.Target != relay.Replica)
        {
            CloseLink();
            _link = new RelayLink(loop, source, relay.Replica);
            if (findPeer?.Invoke(relay.Volume, relay.Replica) is { } peer)
            {
                _link.Connect(peer);
            }
        }
    }

    /// <summary>A write arrives; the caller keeps its share of the payload.</summary>
    public void OnWrite(in Write write, in IoBuffer payload)
    {
        if (_next is { } relay && payload.LengthBytes > 0)
        {
            _link?.Offer(relay, write, payload);
        }

        _next = null;
    }

    public void OnTick()
    {
        if (_link?.IsIdle == true)
        {
            CloseLink();
        }
    }

    public void CloseLink()
    {
        if (_link is { } link)
        {
            _link = null;
            Closed = Task.WhenAll(Closed, link.Close());
        }
    }
}
