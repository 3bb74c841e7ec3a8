using Ublk.Replication.Pacing;
using Ublk.Replication.Primary;
using Ublk.Replication.Replica;
using Ublk.Uring;
using Ublk.Wire.Messages;

namespace Ublk.Replication.Runtime;

/// <content>Makes a resync yield to the other volumes on the disk (docs/internals/loops.md).</content>
internal sealed partial class ReplicaDriver
{
    // No loop wakes another, so a replica has to look whether its turn has come.
    private const long CopyPollNs = 2_000_000;

    private readonly Contention _disk;
    private readonly CopyQueue<ImageOperation> _copies;
    private readonly LoopTimer _copyTimer;
    private bool _isBackground;

    /// <summary>Whether reads or writes wait for their turn on the disk.</summary>
    public bool HoldsCopies => !_copies.IsEmpty;

    /// <summary>Holds nothing back until the next background request.</summary>
    public void HurryCopies()
    {
        _isBackground = false;
        _copies.StartAll();
    }

    private void Pace(scoped in MessageHead head)
    {
        switch (head.Kind)
        {
            case MessageKind.Write or MessageKind.Read:
                _disk.OnHostRequest(_loop.RoundNs);
                HurryCopies();
                break;
            case MessageKind.DigestsRequest when RequestIds.IsBackground(head.Read<DigestsRequest>().Id):
            case MessageKind.CopyRequest when RequestIds.IsBackground(head.Read<CopyRequest>().Id):
            case MessageKind.CopyChunk when RequestIds.IsBackground(head.Read<CopyChunk>().Id):
                _isBackground = true;
                break;
            case MessageKind.Heartbeat or MessageKind.RegionDone or MessageKind.Flush or MessageKind.Sync:
            case MessageKind.HolesRequest or MessageKind.ChangesRequest or MessageKind.ChangedBlocks:
            case MessageKind.Agreed:
                break; // These do not wait for a copy's reads and writes.
            default:
                HurryCopies();
                break;
        }
    }

    private void StartOrHold(in ImageOperation operation)
    {
        if (_isBackground && ReplicaContext.KindOf(operation.Name) is ReplicaIo.Read or ReplicaIo.Piece)
        {
            _copies.Add(operation with { IsBackground = true }, _loop.RoundNs);
            StartDueCopies();
        }
        else
        {
            Start(operation);
        }
    }

    private void Start(in ImageOperation operation)
    {
        if (operation.Action == ImageAction.Read)
        {
            _image.Start(operation);
        }
        else
        {
            Change(operation);
        }
    }

    private void StartDueCopies()
    {
        long now = _loop.NowNs;
        _copies.StartDue(now);

        // The time is rounded, so that the replicas of a loop share one wake-up.
        _loop.ScheduleAt(_copyTimer, _copies.IsEmpty ? long.MaxValue : (now / CopyPollNs + 1) * CopyPollNs);
    }
}
