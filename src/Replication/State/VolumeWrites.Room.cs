using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <content>
/// A replica whose disk is full keeps the operations that do not fit, and retries them. The host waits for it
/// only if there is no write quorum without it. Writes then wait for free space or fail, depending on the
/// volume's setting, and reads continue.
/// </content>
internal sealed partial class VolumeWrites
{
    // Whether W replicas have free space, as far as is known.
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
    public void OnOutOfRoom(int replica, ulong sequence)
    {
        _lags[replica].OutOfRoomAt = Math.Max(_lags[replica].OutOfRoomAt, sequence);
        if (replica == Local)
        {
            AcknowledgeAll(); // Writes no longer wait for the local image.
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

    /// <summary>During a release, drops replicas with full disks if W others have everything.</summary>
    public void LeaveWhoLacksRoom()
    {
        foreach (int place in HasRoom ? OutOfRoom : default)
        {
            Leave(place, LinkStage.Behind);
            _effects.LeaveStream(place, LeaveReason.OutOfRoom);
        }
    }

    /// <summary>Whether a replica's disk has no room for what it was sent.</summary>
    /// <param name="replica">Its place.</param>
    public bool LacksRoom(int replica) => _lags[replica].OutOfRoomAt > _replicas[replica].Applied;
}
