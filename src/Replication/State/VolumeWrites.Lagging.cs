using Ublk.Replication.Store;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <content>
/// Fewer than W replicas have everything, and others lag: an operation has its place in history when W have
/// all that it touches, and is held until that is copied (docs/REPLICATION.md, rule 23).
/// </content>
internal sealed partial class VolumeWrites
{
    /// <summary>
    /// Who has what has changed: what replicas that lag have answered counts where they are whole now, and
    /// those who waited for a copy go on.
    /// </summary>
    public void CountWhereWhole()
    {
        ReplicaMask lagging = _replicas.Needed;
        for (ulong sequence = Window.Base; sequence < Window.Next && !lagging.IsEmpty; sequence++)
        {
            ref WindowOperation operation = ref Window[sequence];
            if (!operation.IsAcknowledged)
            {
                operation.AppliedBy |= lagging & operation.AnsweredBy & WholeIn(operation);
                TryAcknowledge(ref operation);
            }
        }

        if (!lagging.IsEmpty)
        {
            _flushes.Repeat(Acknowledged);
            _flushes.Commit();
        }

        while (_copied.TryDequeue(out ulong id))
        {
            _held.Enqueue(id);
        }

        Pump();
    }

    /// <summary>Whatever is waited for and missing somewhere is copied before all else.</summary>
    public void CopyWhatIsWaitedFor()
    {
        if (_replicas.HasWriteQuorum || !_replicas.CanServe)
        {
            return;
        }

        foreach (ulong id in _copied)
        {
            if (_requests.TryFind(id, out int slot))
            {
                BlockRequest request = _requests[slot].Request;
                _effects.CopyFirst(request.OffsetBytes, request.LengthBytes, CopyWaiter.Request);
            }
        }

        for (ulong sequence = Window.Base; sequence < Window.Next; sequence++)
        {
            if (!Window[sequence].IsAcknowledged)
            {
                _effects.CopyFirst(
                    Window[sequence].OffsetBytes, Window[sequence].LengthBytes, CopyWaiter.Request);
            }
        }

        CopyWhatIsTouched();
    }

    /// <summary>A flush waits for W, and some of them miss what it is to cover.</summary>
    public void CopyWhatIsTouched()
    {
        foreach (int place in _replicas.Needed)
        {
            GrainMap missing = _replicas.MissingAt(place)!;
            for (int region = _replicas.Touched.NextIn(missing, 0); region >= 0;
                region = _replicas.Touched.NextIn(missing, region + 1))
            {
                _effects.CopyFirst((long)region * StoreFormat.RegionBytes, 1, CopyWaiter.Flush);
            }
        }
    }

    private ReplicaMask WholeIn(in WindowOperation operation) =>
        _replicas.WholeIn(operation.OffsetBytes, operation.LengthBytes);

    private bool HasQuorumFor(in WindowOperation wanted) =>
        _replicas.HasWriteQuorumIn(wanted.OffsetBytes, wanted.LengthBytes);

    // Others pass it: they may be for what W have.
    private bool TryWaitForCopy(ulong id, int slot)
    {
        BlockRequest request = _requests[slot].Request;
        if (_replicas.HasWriteQuorumIn(request.OffsetBytes, request.LengthBytes) || !_replicas.CanServe)
        {
            return false;
        }

        _copied.Enqueue(id);
        _effects.CopyFirst(request.OffsetBytes, request.LengthBytes, CopyWaiter.Request);
        return true;
    }
}
