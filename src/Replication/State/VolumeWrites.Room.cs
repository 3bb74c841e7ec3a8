using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <content>
/// A replica whose disk is full keeps what it has no room for, and tries again. The host waits for it only
/// where W cannot be had without it: then writes wait for room, or fail, as the volume is set, and reads go
/// on.
/// </content>
internal sealed partial class VolumeWrites
{
    // Whether W replicas have room, as far as is known.
    private bool HasRoom
    {
        get
        {
            ReplicaMask full = OutOfRoom;
            return full.IsEmpty || _replicas.Configuration.HasWriteQuorum(_replicas.Counting.Outside(full));
        }
    }

    /// <summary>Replicas that try again because their disk has no room.</summary>
    public ReplicaMask OutOfRoom
    {
        get
        {
            ReplicaMask full = default;
            foreach (int place in _replicas.InStream)
            {
                full = full.Set(place, LacksRoom(place));
            }

            return full;
        }
    }

    /// <summary>A replica's disk has no room for an operation.</summary>
    /// <param name="replica">Its place.</param>
    /// <param name="sequence">The operation.</param>
    public void OnOutOfRoom(int replica, ulong sequence)
    {
        _lags[replica].OutOfRoomAt = Math.Max(_lags[replica].OutOfRoomAt, sequence);
        if (replica == _local)
        {
            AcknowledgeAll(); // Nobody waits for the local image any more.
        }

        if (_options.OnQuorumLoss != QuorumLoss.Error || HasRoom)
        {
            return;
        }

        for (ulong waiting = Window.Base; waiting < Window.Next; waiting++)
        {
            if (!Window[waiting].IsAcknowledged && _requests.TryFind(Window[waiting].Request, out int slot))
            {
                _requests.Answer(slot, BlockStatus.NoSpace);
            }
        }
    }

    /// <summary>
    /// The volume is given back: who has no room is not waited for, where W have everything.
    /// </summary>
    public void LeaveWhoLacksRoom()
    {
        foreach (int place in HasRoom ? OutOfRoom : default)
        {
            Leave(place, LinkStage.Behind);
            _effects.LeaveStream(place, LeaveReason.OutOfRoom);
        }
    }

    /// <summary>Who has applied all that was acknowledged on the range of a read.</summary>
    /// <param name="read">The read.</param>
    public ReplicaMask WhoHasAll(in BlockRequest read)
    {
        ReplicaMask whole = _replicas.Counting;
        for (ulong sequence = Window.Base; sequence < Window.Next; sequence++)
        {
            ref WindowOperation operation = ref Window[sequence];
            bool isOnRange = operation.OffsetBytes < read.OffsetBytes + read.LengthBytes &&
                read.OffsetBytes < operation.OffsetBytes + operation.LengthBytes;
            whole = isOnRange && operation.IsAcknowledged ? whole & operation.AnsweredBy : whole;
        }

        return whole;
    }

    /// <summary>
    /// What a replica must have applied before it answers a read. One without room may never have all; but
    /// what it has applied on the range may be shown.
    /// </summary>
    /// <param name="read">The read.</param>
    /// <param name="source">The replica.</param>
    public ulong NeededFor(in BlockRequest read, int source) =>
        LacksRoom(source) && WhoHasAll(read).Has(source) ? 0 : Acknowledged;

    /// <summary>Whether a replica's disk has no room for what it was sent.</summary>
    /// <param name="replica">Its place.</param>
    public bool LacksRoom(int replica) => _lags[replica].OutOfRoomAt > _replicas[replica].Applied;
}
