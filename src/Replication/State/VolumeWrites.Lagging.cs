using Ublk.Replication.Store;
using Ublk.Wire.Blocks;

namespace Ublk.Replication.State;

/// <content>
/// Serving while fewer than W replicas are complete and others lag. An operation gets its sequence once W
/// replicas have all its regions, and is held until they are copied (docs/internals/replication.md, rule 23).
/// </content>
internal sealed partial class VolumeWrites
{
    /// <summary>
    /// Counts the answers of lagging replicas in regions that are now whole there, and resumes requests that
    /// waited for a copy.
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

    /// <summary>Gives copy priority to all missing regions that requests wait for.</summary>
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

    /// <summary>Gives copy priority to the missing regions that a flush needs on W replicas.</summary>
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

    // Later requests may overtake this one: W replicas may already have their regions.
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
