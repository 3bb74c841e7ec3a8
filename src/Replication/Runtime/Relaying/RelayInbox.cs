using Ublk.Uring;
using Ublk.Wire.Ids;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime.Relaying;

/// <summary>
/// The payloads that a peer has passed on to a replica, until the writer sends their operations. The replica
/// never acts on a peer's word: order and checksums come from the writer. A pure state machine.
/// </summary>
/// <param name="tell">Sends a message to the writer.</param>
internal sealed class RelayInbox(Epoch epoch, RelayQuota quota, ReleasePayload release, Action<Relayed> tell)
{
    private readonly Queue<(Sequence Sequence, IoBuffer Payload)> _payloads = new();
    private Sequence _last;

    /// <summary>Tells the writer of a payload, and takes ownership of it; false if it is of no use.</summary>
    public bool TryKeep(in Write write, in IoBuffer payload)
    {
        bool isKept = write.Epoch == epoch && write.Sequence > _last && quota.TryAdd(payload);
        if (isKept)
        {
            _last = write.Sequence;
            _payloads.Enqueue((write.Sequence, payload));
        }

        tell(new Relayed(epoch, isKept ? write.Sequence : Sequence.None));
        return isKept;
    }

    /// <summary>The writer has sent an operation with its payload.</summary>
    public void OnWrite(Sequence sequence)
    {
        _last = sequence > _last ? sequence : _last;
        DropThrough(sequence.Value);
    }

    /// <summary>Passes the payload of a write to the caller; false if it is not here.</summary>
    public bool TryTake(in Write write, out IoBuffer payload)
    {
        DropThrough(write.Sequence.Value - 1);
        bool isHere = _payloads.TryPeek(out (Sequence Sequence, IoBuffer Payload) first) &&
            first.Sequence == write.Sequence && first.Payload.LengthBytes == write.LengthBytes;
        payload = isHere ? Dequeue() : default;
        return isHere;
    }

    public void Clear() => DropThrough(ulong.MaxValue);

    private void DropThrough(ulong sequence)
    {
        while (_payloads.Count > 0 && _payloads.Peek().Sequence.Value <= sequence)
        {
            release(Dequeue());
        }
    }

    private IoBuffer Dequeue()
    {
        IoBuffer payload = _payloads.Dequeue().Payload;
        quota.Remove(payload);
        return payload;
    }
}
